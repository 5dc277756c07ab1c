<crm_mon version="2.1.5">
  <summary>
    <stack type="corosync"/>
    <current_dc present="true" version="2.1.5-a3f44794f94" name="alpha" id="1" with_quorum="true" mixed_version="false"/>
    <last_update time="Mon Nov 23 03:25:30 2026"/>
    <last_change time="" user="" client="" origin=""/>
    <nodes_configured number="9"/>
    <resources_configured number="29" disabled="0" blocked="0"/>
    <cluster_options stonith-enabled="true" symmetric-cluster="true" no-quorum-policy="stop" maintenance-mode="false" stop-all-resources="false" stonith-timeout-ms="60000" priority-fencing-delay-ms="0"/>
  </summary>
  <nodes>
    <node name="alpha" id="1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="&lt;3.15.1" shutdown="false" expected_up="true" is_dc="true" resources_running="12" type="member"/>
    <node name="bravo" id="2" online="true" standby="true" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="&lt;3.15.1" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member"/>
    <node name="charlie" id="3" online="true" standby="false" standby_onfail="false" maintenance="true" pending="false" unclean="false" health="green" feature_set="&lt;3.15.1" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member"/>
    <node name="delta" id="4" online="false" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="true" health="green" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member"/>
    <node name="echo" id="5" online="true" standby="true" standby_onfail="false" maintenance="false" pending="true" unclean="false" health="green" feature_set="&lt;3.15.1" shutdown="false" expected_up="true" is_dc="false" resources_running="0" type="member"/>
    <node name="foxtrot" id="6" online="false" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" shutdown="false" expected_up="false" is_dc="false" resources_running="0" type="member"/>
    <node name="guest1" id="guest1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" shutdown="false" expected_up="false" is_dc="false" resources_running="0" type="remote" id_as_resource="guestvm"/>
    <node name="remote1" id="remote1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" shutdown="false" expected_up="false" is_dc="false" resources_running="0" type="remote"/>
    <node name="web-0" id="web-0" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" shutdown="false" expected_up="false" is_dc="false" resources_running="1" type="remote" id_as_resource="web-docker-0"/>
  </nodes>
  <resources>
    <resource id="fence" resource_agent="stonith:external/ssh" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
    <group id="mail" number_resources="2" managed="true" disabled="false">
      <resource id="mail-ip" resource_agent="ocf:heartbeat:IPaddr2" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="alpha" id="1" cached="true"/>
      </resource>
      <resource id="mail1" resource_agent="ocf:heartbeat:VirtualDomain" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="alpha" id="1" cached="true"/>
      </resource>
    </group>
    <clone id="storage-clone" multi_state="false" unique="false" managed="true" disabled="false" failed="false" failure_ignored="false">
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="alpha" id="1" cached="true"/>
      </resource>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" managed="false" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="charlie" id="3" cached="true"/>
      </resource>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="storage" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
    </clone>
    <clone id="drbd-clone" multi_state="true" unique="false" managed="true" disabled="false" failed="false" failure_ignored="false">
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Promoted" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="alpha" id="1" cached="true"/>
      </resource>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Unpromoted" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="bravo" id="2" cached="true"/>
      </resource>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
      <resource id="drbd" resource_agent="ocf:linbit:drbd" role="Stopped" active="false" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
    </clone>
    <bundle id="web" type="docker" image="example/web:1" unique="false" managed="true" failed="false">
      <replica id="0">
        <resource id="web-ip-192.0.2.10" resource_agent="ocf:heartbeat:IPaddr2" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
          <node name="alpha" id="1" cached="true"/>
        </resource>
        <resource id="httpd" resource_agent="ocf:heartbeat:apache" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
          <node name="web-0" id="web-0" cached="true"/>
        </resource>
        <resource id="web-docker-0" resource_agent="ocf:heartbeat:docker" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
          <node name="alpha" id="1" cached="true"/>
        </resource>
        <resource id="web-0" resource_agent="ocf:pacemaker:remote" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
          <node name="alpha" id="1" cached="true"/>
        </resource>
      </replica>
    </bundle>
    <resource id="remote1" resource_agent="ocf:pacemaker:remote" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="alpha" id="1" cached="true"/>
    </resource>
    <resource id="guestvm" resource_agent="ocf:heartbeat:VirtualDomain" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="alpha" id="1" cached="true"/>
    </resource>
    <resource id="lost" resource_agent="ocf:heartbeat:VirtualDomain" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="delta" id="4" cached="false"/>
    </resource>
    <resource id="broken" resource_agent="ocf:heartbeat:VirtualDomain" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="true" failure_ignored="false" nodes_running_on="1">
      <node name="alpha" id="1" cached="true"/>
    </resource>
    <resource id="held" resource_agent="ocf:heartbeat:VirtualDomain" role="Started" active="true" orphaned="false" blocked="false" managed="false" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="alpha" id="1" cached="true"/>
    </resource>
    <resource id="guest1" resource_agent="ocf:pacemaker:remote" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="alpha" id="1" cached="true"/>
    </resource>
  </resources>
  <node_attributes>
    <node name="charlie">
      <attribute name="maintenance" value="true"/>
    </node>
  </node_attributes>
  <node_history>
    <node name="alpha">
      <resource_history id="mail-ip" orphan="false" migration-threshold="1000000">
        <operation_history call="10" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="mail1" orphan="false" migration-threshold="1000000">
        <operation_history call="11" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="storage" orphan="false" migration-threshold="1000000">
        <operation_history call="12" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="drbd" orphan="false" migration-threshold="1000000">
        <operation_history call="13" task="promote" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="remote1" orphan="false" migration-threshold="1000000">
        <operation_history call="15" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="guestvm" orphan="false" migration-threshold="1000000">
        <operation_history call="16" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="held" orphan="false" migration-threshold="1000000">
        <operation_history call="17" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="broken" orphan="false" migration-threshold="1000000">
        <operation_history call="18" task="start" rc="1" rc_text="error" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
        <operation_history call="18" task="start" rc="1" rc_text="error" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="web-docker-0" orphan="false" migration-threshold="1000000">
        <operation_history call="20" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="web-ip-192.0.2.10" orphan="false" migration-threshold="1000000">
        <operation_history call="19" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="web-0" orphan="false" migration-threshold="1000000">
        <operation_history call="21" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="guest1" orphan="false" migration-threshold="1000000">
        <operation_history call="22" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
    </node>
    <node name="bravo">
      <resource_history id="storage" orphan="false" migration-threshold="1000000">
        <operation_history call="12" task="stop" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="drbd" orphan="false" migration-threshold="1000000">
        <operation_history call="13" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
    </node>
    <node name="charlie">
      <resource_history id="storage" orphan="false" migration-threshold="1000000">
        <operation_history call="12" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
    </node>
    <node name="web-0">
      <resource_history id="httpd" orphan="false" migration-threshold="1000000">
        <operation_history call="3" task="start" rc="0" rc_text="ok" last-rc-change="Mon Nov 23 01:27:38 2026" exec-time="1500ms" queue-time="0ms"/>
      </resource_history>
    </node>
  </node_history>
  <failures>
    <failure op_key="broken_start_0" node="alpha" exitstatus="error" exitreason="no such file" exitcode="1" call="18" status="Error" last-rc-change="2026-11-23 01:27:38Z" queued="0" exec="1500" interval="0" task="start"/>
  </failures>
</crm_mon>
