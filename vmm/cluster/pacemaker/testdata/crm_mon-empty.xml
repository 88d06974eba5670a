<pacemaker-result api-version="2.25" request="crm_mon -1 -r --output-as=xml">
  <summary>
    <stack type="unknown"/>
    <current_dc present="false"/>
    <last_update time="Sun Dec 27 01:16:00 2026"/>
    <last_change time="" user="" client="" origin=""/>
    <nodes_configured number="1"/>
    <resources_configured number="0" disabled="0" blocked="0"/>
    <cluster_options stonith-enabled="true" symmetric-cluster="true" no-quorum-policy="stop" maintenance-mode="false" stop-all-resources="false" stonith-timeout-ms="60000" priority-fencing-delay-ms="0"/>
  </summary>
  <nodes>
    <node name="n1" id="1" online="false" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="true" health="green" shutdown="false" expected_up="false" is_dc="false" resources_running="0" type="member"/>
  </nodes>
  <status code="0" message="OK"/>
</pacemaker-result>
