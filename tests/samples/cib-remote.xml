<cib validate-with="pacemaker-3.8" crm_feature_set="3.16.1" admin_epoch="0" epoch="5" num_updates="102" cib-last-written="Mon Jan  4 22:13:31 2027" update-origin="bravo" update-client="crmd" update-user="hacluster" have-quorum="1" dc-uuid="2">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="lab"/>
        <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="true"/>
        <nvpair id="cib-bootstrap-options-stonith-action" name="stonith-action" value="off"/>
        <nvpair id="cib-bootstrap-options-dc-deadtime" name="dc-deadtime" value="2s"/>
        <nvpair id="cib-bootstrap-options-cluster-recheck-interval" name="cluster-recheck-interval" value="60s"/>
        <nvpair id="cib-bootstrap-options-no-quorum-policy" name="no-quorum-policy" value="stop"/>
        <nvpair id="cib-bootstrap-options-migration-limit" name="migration-limit" value="2"/>
        <nvpair id="cib-bootstrap-options-load-threshold" name="load-threshold" value="0%"/>
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="2.1.5-a3f44794f94"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="alpha"/>
      <node id="2" uname="bravo"/>
    </nodes>
    <resources>
      <primitive id="fencing" class="stonith" type="fence_lab">
        <instance_attributes id="fencing-params">
          <nvpair id="fencing-params-pcmk_host_list" name="pcmk_host_list" value="alpha bravo charlie"/>
          <nvpair id="fencing-params-pcmk_host_check" name="pcmk_host_check" value="static-list"/>
        </instance_attributes>
        <operations>
          <op id="fencing-monitor" name="monitor" interval="120s" timeout="20s"/>
        </operations>
      </primitive>
      <clone id="storage-clone">
        <meta_attributes id="storage-clone-meta">
          <nvpair id="storage-clone-meta-interleave" name="interleave" value="true"/>
        </meta_attributes>
        <primitive id="storage" class="ocf" provider="pacemaker" type="Dummy">
          <operations>
            <op id="storage-monitor" name="monitor" interval="60s" timeout="20s"/>
          </operations>
        </primitive>
      </clone>
      <primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="web1-params">
          <nvpair id="web1-params-config" name="config" value="/srv/lab/vm/web1.xml"/>
          <nvpair id="web1-params-hypervisor" name="hypervisor" value="qemu:///system"/>
          <nvpair id="web1-params-migration_transport" name="migration_transport" value="tcp"/>
          <nvpair id="web1-params-migrate_options" name="migrate_options" value="--unsafe"/>
          <nvpair id="web1-params-autoset_utilization_cpu" name="autoset_utilization_cpu" value="false"/>
          <nvpair id="web1-params-autoset_utilization_hv_memory" name="autoset_utilization_hv_memory" value="false"/>
          <nvpair id="web1-params-autoset_utilization_host_memory" name="autoset_utilization_host_memory" value="false"/>
          <nvpair id="web1-params-migration_speed" name="migration_speed" value="14"/>
        </instance_attributes>
        <meta_attributes id="web1-meta">
          <nvpair id="web1-meta-allow-migrate" name="allow-migrate" value="true"/>
        </meta_attributes>
        <operations>
          <op id="web1-monitor" name="monitor" interval="60s" timeout="30s"/>
          <op id="web1-start" name="start" interval="0s" timeout="90s"/>
          <op id="web1-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="web1-migrate_to" name="migrate_to" interval="0s" timeout="180s"/>
          <op id="web1-migrate_from" name="migrate_from" interval="0s" timeout="60s"/>
        </operations>
      </primitive>
      <primitive id="web2" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="web2-params">
          <nvpair id="web2-params-config" name="config" value="/srv/lab/vm/web2.xml"/>
          <nvpair id="web2-params-hypervisor" name="hypervisor" value="qemu:///system"/>
          <nvpair id="web2-params-migration_transport" name="migration_transport" value="tcp"/>
          <nvpair id="web2-params-migrate_options" name="migrate_options" value="--unsafe"/>
          <nvpair id="web2-params-autoset_utilization_cpu" name="autoset_utilization_cpu" value="false"/>
          <nvpair id="web2-params-autoset_utilization_hv_memory" name="autoset_utilization_hv_memory" value="false"/>
          <nvpair id="web2-params-autoset_utilization_host_memory" name="autoset_utilization_host_memory" value="false"/>
          <nvpair id="web2-params-migration_speed" name="migration_speed" value="22"/>
        </instance_attributes>
        <meta_attributes id="web2-meta">
          <nvpair id="web2-meta-allow-migrate" name="allow-migrate" value="true"/>
        </meta_attributes>
        <operations>
          <op id="web2-monitor" name="monitor" interval="60s" timeout="30s"/>
          <op id="web2-start" name="start" interval="0s" timeout="90s"/>
          <op id="web2-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="web2-migrate_to" name="migrate_to" interval="0s" timeout="180s"/>
          <op id="web2-migrate_from" name="migrate_from" interval="0s" timeout="60s"/>
        </operations>
      </primitive>
      <primitive id="db1" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="db1-params">
          <nvpair id="db1-params-config" name="config" value="/srv/lab/vm/db1.xml"/>
          <nvpair id="db1-params-hypervisor" name="hypervisor" value="qemu:///system"/>
          <nvpair id="db1-params-migration_transport" name="migration_transport" value="tcp"/>
          <nvpair id="db1-params-migrate_options" name="migrate_options" value="--unsafe"/>
          <nvpair id="db1-params-autoset_utilization_cpu" name="autoset_utilization_cpu" value="false"/>
          <nvpair id="db1-params-autoset_utilization_hv_memory" name="autoset_utilization_hv_memory" value="false"/>
          <nvpair id="db1-params-autoset_utilization_host_memory" name="autoset_utilization_host_memory" value="false"/>
        </instance_attributes>
        <operations>
          <op id="db1-monitor" name="monitor" interval="60s" timeout="30s"/>
          <op id="db1-start" name="start" interval="0s" timeout="90s"/>
          <op id="db1-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="db1-migrate_to" name="migrate_to" interval="0s" timeout="180s"/>
          <op id="db1-migrate_from" name="migrate_from" interval="0s" timeout="60s"/>
        </operations>
      </primitive>
      <primitive id="app1" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="app1-params">
          <nvpair id="app1-params-config" name="config" value="/srv/lab/vm/app1.xml"/>
          <nvpair id="app1-params-hypervisor" name="hypervisor" value="qemu:///system"/>
          <nvpair id="app1-params-migration_transport" name="migration_transport" value="tcp"/>
          <nvpair id="app1-params-migrate_options" name="migrate_options" value="--unsafe"/>
          <nvpair id="app1-params-autoset_utilization_cpu" name="autoset_utilization_cpu" value="false"/>
          <nvpair id="app1-params-autoset_utilization_hv_memory" name="autoset_utilization_hv_memory" value="false"/>
          <nvpair id="app1-params-autoset_utilization_host_memory" name="autoset_utilization_host_memory" value="false"/>
        </instance_attributes>
        <meta_attributes id="app1-meta">
          <nvpair id="app1-meta-allow-migrate" name="allow-migrate" value="true"/>
        </meta_attributes>
        <operations>
          <op id="app1-monitor" name="monitor" interval="60s" timeout="30s"/>
          <op id="app1-start" name="start" interval="0s" timeout="90s"/>
          <op id="app1-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="app1-migrate_to" name="migrate_to" interval="0s" timeout="180s"/>
          <op id="app1-migrate_from" name="migrate_from" interval="0s" timeout="60s"/>
        </operations>
      </primitive>
      <group id="mail">
        <primitive id="mail-ip" class="ocf" provider="pacemaker" type="Dummy">
          <operations>
            <op id="mail-ip-monitor" name="monitor" interval="60s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="mail1" class="ocf" provider="heartbeat" type="VirtualDomain">
          <instance_attributes id="mail1-params">
            <nvpair id="mail1-params-config" name="config" value="/srv/lab/vm/mail1.xml"/>
            <nvpair id="mail1-params-hypervisor" name="hypervisor" value="qemu:///system"/>
            <nvpair id="mail1-params-migration_transport" name="migration_transport" value="tcp"/>
            <nvpair id="mail1-params-migrate_options" name="migrate_options" value="--unsafe"/>
            <nvpair id="mail1-params-autoset_utilization_cpu" name="autoset_utilization_cpu" value="false"/>
            <nvpair id="mail1-params-autoset_utilization_hv_memory" name="autoset_utilization_hv_memory" value="false"/>
            <nvpair id="mail1-params-autoset_utilization_host_memory" name="autoset_utilization_host_memory" value="false"/>
          </instance_attributes>
          <meta_attributes id="mail1-meta">
            <nvpair id="mail1-meta-allow-migrate" name="allow-migrate" value="true"/>
          </meta_attributes>
          <operations>
            <op id="mail1-monitor" name="monitor" interval="60s" timeout="30s"/>
            <op id="mail1-start" name="start" interval="0s" timeout="90s"/>
            <op id="mail1-stop" name="stop" interval="0s" timeout="60s"/>
            <op id="mail1-migrate_to" name="migrate_to" interval="0s" timeout="180s"/>
            <op id="mail1-migrate_from" name="migrate_from" interval="0s" timeout="60s"/>
          </operations>
        </primitive>
      </group>
      <primitive id="charlie" class="ocf" provider="pacemaker" type="remote">
        <instance_attributes id="charlie-params">
          <nvpair id="charlie-params-server" name="server" value="charlie"/>
        </instance_attributes>
        <operations>
          <op id="charlie-monitor" name="monitor" interval="30s" timeout="30s"/>
          <op id="charlie-start" name="start" interval="0s" timeout="20s"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_location id="prefer-web1" rsc="web1" node="alpha" score="50"/>
      <rsc_location id="prefer-web2" rsc="web2" node="alpha" score="50"/>
      <rsc_location id="prefer-db1" rsc="db1" node="bravo" score="50"/>
      <rsc_location id="prefer-app1" rsc="app1" node="charlie" score="50"/>
      <rsc_order id="order-app1" first="storage-clone" then="app1" kind="Mandatory"/>
      <rsc_location id="prefer-mail" rsc="mail" node="bravo" score="50"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair id="rsc-options-resource-stickiness" name="resource-stickiness" value="100"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status>
    <node_state id="2" uname="bravo" in_ccm="true" crmd="online" crm-debug-origin="do_update_resource" join="member" expected="member">
      <transient_attributes id="2">
        <instance_attributes id="status-2">
          <nvpair id="status-2-.feature-set" name="#feature-set" value="3.16.1"/>
        </instance_attributes>
      </transient_attributes>
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="fencing" type="fence_lab" class="stonith">
            <lrm_rsc_op id="fencing_last_0" operation_key="fencing_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="26:0:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;26:0:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="14" rc-code="0" op-status="0" interval="0" last-rc-change="1799100812" exec-time="17" queue-time="0" op-digest="6c94f2d083261bab6283ff502cac62ee"/>
            <lrm_rsc_op id="fencing_monitor_120000" operation_key="fencing_monitor_120000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="27:0:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;27:0:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="15" rc-code="0" op-status="0" interval="120000" last-rc-change="1799100812" exec-time="19" queue-time="0" op-digest="a0773dad1110c05b5a31ce1cb5122301"/>
          </lrm_resource>
          <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="15:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;15:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="38" rc-code="0" op-status="0" interval="0" last-rc-change="1799100815" exec-time="30" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="storage_monitor_60000" operation_key="storage_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="16:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;16:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="39" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100815" exec-time="25" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="web1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web1_last_0" operation_key="web1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="12:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;12:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="16" rc-code="7" op-status="0" interval="0" last-rc-change="1799100812" exec-time="543" queue-time="0" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
          </lrm_resource>
          <lrm_resource id="web2" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web2_last_0" operation_key="web2_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="13:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;13:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="20" rc-code="7" op-status="0" interval="0" last-rc-change="1799100812" exec-time="448" queue-time="0" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
          </lrm_resource>
          <lrm_resource id="db1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="db1_last_0" operation_key="db1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="25:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;25:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="40" rc-code="0" op-status="0" interval="0" last-rc-change="1799100818" exec-time="1215" queue-time="0" op-digest="7c5749a80c4951066eec6ebc8d49d91c"/>
            <lrm_rsc_op id="db1_monitor_60000" operation_key="db1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="26:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;26:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="44" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100820" exec-time="252" queue-time="0" op-digest="f7335d77be2b60949cab6422ef1cf8ee"/>
          </lrm_resource>
          <lrm_resource id="app1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="app1_last_0" operation_key="app1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="15:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;15:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="28" rc-code="7" op-status="0" interval="0" last-rc-change="1799100813" exec-time="608" queue-time="0" op-digest="4590cb9abf6a5511b6fc421bfcc6028b"/>
          </lrm_resource>
          <lrm_resource id="mail-ip" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="29:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;29:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="41" rc-code="0" op-status="0" interval="0" last-rc-change="1799100819" exec-time="10" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="mail-ip_monitor_60000" operation_key="mail-ip_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="30:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;30:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="42" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100819" exec-time="6" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="mail1_last_0" operation_key="mail1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="31:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;31:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="43" rc-code="0" op-status="0" interval="0" last-rc-change="1799100819" exec-time="1862" queue-time="0" op-digest="a785ab5cf31db0935032b8cf7a39b506"/>
            <lrm_rsc_op id="mail1_monitor_60000" operation_key="mail1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="32:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;32:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="45" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100821" exec-time="241" queue-time="0" op-digest="ef5a4449c92d5c94282b9910c845bc69"/>
          </lrm_resource>
          <lrm_resource id="charlie" type="remote" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="charlie_last_0" operation_key="charlie_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="18:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;18:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="bravo" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1799100814" exec-time="0" queue-time="0" op-digest="1f6cb595f67945fa42e7edd9737854b1" op-force-restart="  port server  " op-restart-digest="1f6cb595f67945fa42e7edd9737854b1"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="1" uname="alpha" in_ccm="true" crmd="online" crm-debug-origin="do_update_resource" join="member" expected="member">
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="fencing" type="fence_lab" class="stonith">
            <lrm_rsc_op id="fencing_last_0" operation_key="fencing_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="1:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;1:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="9" rc-code="7" op-status="0" interval="0" last-rc-change="1799100812" exec-time="2" queue-time="0" op-digest="6c94f2d083261bab6283ff502cac62ee"/>
          </lrm_resource>
          <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="13:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;13:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="36" rc-code="0" op-status="0" interval="0" last-rc-change="1799100816" exec-time="24" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="storage_monitor_60000" operation_key="storage_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="14:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;14:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="38" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100816" exec-time="32" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="web1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web1_last_0" operation_key="web1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="21:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;21:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="37" rc-code="0" op-status="0" interval="0" last-rc-change="1799100816" exec-time="1580" queue-time="0" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
            <lrm_rsc_op id="web1_monitor_60000" operation_key="web1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="22:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;22:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="40" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100817" exec-time="316" queue-time="0" op-digest="7cea6db6ec15216826e7833aee2e9de1"/>
          </lrm_resource>
          <lrm_resource id="web2" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web2_last_0" operation_key="web2_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="23:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;23:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="39" rc-code="0" op-status="0" interval="0" last-rc-change="1799100816" exec-time="1626" queue-time="0" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
            <lrm_rsc_op id="web2_monitor_60000" operation_key="web2_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="24:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;24:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="41" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100817" exec-time="218" queue-time="0" op-digest="3614a8132d118d93d1ca92ba144132fa"/>
          </lrm_resource>
          <lrm_resource id="db1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="db1_last_0" operation_key="db1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="5:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;5:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="22" rc-code="7" op-status="0" interval="0" last-rc-change="1799100813" exec-time="503" queue-time="0" op-digest="7c5749a80c4951066eec6ebc8d49d91c"/>
          </lrm_resource>
          <lrm_resource id="app1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="app1_last_0" operation_key="app1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="6:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;6:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="26" rc-code="7" op-status="0" interval="0" last-rc-change="1799100813" exec-time="525" queue-time="1" op-digest="4590cb9abf6a5511b6fc421bfcc6028b"/>
          </lrm_resource>
          <lrm_resource id="mail-ip" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="7:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;7:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="30" rc-code="7" op-status="0" interval="0" last-rc-change="1799100813" exec-time="40" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
          </lrm_resource>
          <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="mail1_last_0" operation_key="mail1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="8:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;8:0:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="34" rc-code="7" op-status="0" interval="0" last-rc-change="1799100813" exec-time="367" queue-time="0" op-digest="a785ab5cf31db0935032b8cf7a39b506"/>
          </lrm_resource>
          <lrm_resource id="charlie" type="remote" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="charlie_last_0" operation_key="charlie_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="54:0:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;54:0:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="2" rc-code="0" op-status="0" interval="0" last-rc-change="1799100814" exec-time="0" queue-time="0" op-digest="1f6cb595f67945fa42e7edd9737854b1" op-force-restart="  port server  " op-restart-digest="1f6cb595f67945fa42e7edd9737854b1"/>
            <lrm_rsc_op id="charlie_monitor_30000" operation_key="charlie_monitor_30000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="39:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;39:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="3" rc-code="0" op-status="0" interval="30000" last-rc-change="1799100819" exec-time="0" queue-time="0" op-digest="9c632c8901dd5d924ae9cb726ffdc88a"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
      <transient_attributes id="1">
        <instance_attributes id="status-1">
          <nvpair id="status-1-.feature-set" name="#feature-set" value="3.16.1"/>
        </instance_attributes>
      </transient_attributes>
    </node_state>
    <node_state remote_node="true" id="charlie" uname="charlie" in_ccm="true" crm-debug-origin="do_update_resource" node_fenced="0">
      <lrm id="charlie">
        <lrm_resources>
          <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="11:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;11:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="15" rc-code="0" op-status="0" interval="0" last-rc-change="1799100816" exec-time="35" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="storage_monitor_60000" operation_key="storage_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="12:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;12:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="16" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100816" exec-time="16" queue-time="4" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="web1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web1_last_0" operation_key="web1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="3:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;3:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="10" rc-code="7" op-status="0" interval="0" last-rc-change="1799100815" exec-time="217" queue-time="0" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
          </lrm_resource>
          <lrm_resource id="web2" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web2_last_0" operation_key="web2_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="4:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;4:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="14" rc-code="7" op-status="0" interval="0" last-rc-change="1799100815" exec-time="223" queue-time="0" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
          </lrm_resource>
          <lrm_resource id="db1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="db1_last_0" operation_key="db1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="5:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;5:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="20" rc-code="7" op-status="0" interval="0" last-rc-change="1799100818" exec-time="107" queue-time="0" op-digest="7c5749a80c4951066eec6ebc8d49d91c"/>
          </lrm_resource>
          <lrm_resource id="app1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="app1_last_0" operation_key="app1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="27:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;27:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="33" rc-code="0" op-status="0" interval="0" last-rc-change="1799100819" exec-time="1757" queue-time="0" op-digest="4590cb9abf6a5511b6fc421bfcc6028b"/>
            <lrm_rsc_op id="app1_monitor_60000" operation_key="app1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="28:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:0;28:1:0:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="35" rc-code="0" op-status="0" interval="60000" last-rc-change="1799100821" exec-time="230" queue-time="0" op-digest="b928c15a736d093ee500520240e6dca7"/>
          </lrm_resource>
          <lrm_resource id="mail-ip" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="7:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;7:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="28" rc-code="7" op-status="0" interval="0" last-rc-change="1799100819" exec-time="12" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
          </lrm_resource>
          <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="mail1_last_0" operation_key="mail1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="8:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" transition-magic="0:7;8:1:7:97f8abca-aefb-4d8c-a14a-c03b8152e9dc" exit-reason="" on_node="alpha" call-id="32" rc-code="7" op-status="0" interval="0" last-rc-change="1799100819" exec-time="289" queue-time="0" op-digest="a785ab5cf31db0935032b8cf7a39b506"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
  </status>
</cib>
