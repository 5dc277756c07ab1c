<cib validate-with="pacemaker-3.8" crm_feature_set="3.16.1" admin_epoch="0" epoch="93" num_updates="9" cib-last-written="Fri Jan  8 19:38:41 2027" update-origin="alpha" update-client="cibadmin" update-user="root" have-quorum="1" dc-uuid="3">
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
        <nvpair id="cib-bootstrap-options-last-lrm-refresh" name="last-lrm-refresh" value="1799437112"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="alpha"/>
      <node id="2" uname="bravo"/>
      <node id="3" uname="charlie"/>
    </nodes>
    <resources>
      <primitive class="stonith" id="fencing" type="fence_lab">
        <instance_attributes id="fencing-params">
          <nvpair id="fencing-params-pcmk_host_list" name="pcmk_host_list" value="alpha bravo charlie"/>
          <nvpair id="fencing-params-pcmk_host_check" name="pcmk_host_check" value="static-list"/>
        </instance_attributes>
        <operations>
          <op id="fencing-monitor" interval="120s" name="monitor" timeout="20s"/>
        </operations>
      </primitive>
      <clone id="storage-clone">
        <meta_attributes id="storage-clone-meta">
          <nvpair id="storage-clone-meta-interleave" name="interleave" value="true"/>
        </meta_attributes>
        <primitive class="ocf" id="storage" provider="pacemaker" type="Dummy">
          <operations>
            <op id="storage-monitor" interval="60s" name="monitor" timeout="20s"/>
          </operations>
        </primitive>
      </clone>
      <primitive class="ocf" id="web1" provider="heartbeat" type="VirtualDomain">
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
          <op id="web1-monitor" interval="60s" name="monitor" timeout="30s"/>
          <op id="web1-start" interval="0s" name="start" timeout="90s"/>
          <op id="web1-stop" interval="0s" name="stop" timeout="60s"/>
          <op id="web1-migrate_to" interval="0s" name="migrate_to" timeout="180s"/>
          <op id="web1-migrate_from" interval="0s" name="migrate_from" timeout="60s"/>
        </operations>
      </primitive>
      <primitive class="ocf" id="web2" provider="heartbeat" type="VirtualDomain">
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
          <op id="web2-monitor" interval="60s" name="monitor" timeout="30s"/>
          <op id="web2-start" interval="0s" name="start" timeout="90s"/>
          <op id="web2-stop" interval="0s" name="stop" timeout="60s"/>
          <op id="web2-migrate_to" interval="0s" name="migrate_to" timeout="180s">
            <meta_attributes id="vmferry-web2-migrate_to-caca9b27-set-on-fail" score="INFINITY">
              <rule id="vmferry-web2-migrate_to-caca9b27-set-on-fail-rule" score="0">
                <date_expression id="vmferry-web2-migrate_to-caca9b27-set-on-fail-end" operation="lt" end="2027-01-08T19:44:41Z"/>
              </rule>
              <nvpair id="vmferry-web2-migrate_to-caca9b27-set-on-fail-on-fail" name="on-fail" value="block"/>
              <nvpair id="vmferry-web2-migrate_to-caca9b27-set-on-fail-temporary" name="vmferry-temporary" value="caca9b27"/>
            </meta_attributes>
          </op>
          <op id="web2-migrate_from" interval="0s" name="migrate_from" timeout="60s">
            <meta_attributes id="vmferry-web2-migrate_from-caca9b27-set-on-fail" score="INFINITY">
              <rule id="vmferry-web2-migrate_from-caca9b27-set-on-fail-rule" score="0">
                <date_expression id="vmferry-web2-migrate_from-caca9b27-set-on-fail-end" operation="lt" end="2027-01-08T19:44:41Z"/>
              </rule>
              <nvpair id="vmferry-web2-migrate_from-caca9b27-set-on-fail-on-fail" name="on-fail" value="block"/>
              <nvpair id="vmferry-web2-migrate_from-caca9b27-set-on-fail-temporary" name="vmferry-temporary" value="caca9b27"/>
            </meta_attributes>
          </op>
        </operations>
        <meta_attributes id="vmferry-web2-caca9b27" score="INFINITY">
          <nvpair id="vmferry-web2-caca9b27-run" name="vmferry-run" value="caca9b27"/>
          <nvpair id="vmferry-web2-caca9b27-format" name="vmferry-format" value="5"/>
          <nvpair id="vmferry-web2-caca9b27-by" name="vmferry-by" value="root@vm"/>
          <nvpair id="vmferry-web2-caca9b27-since" name="vmferry-since" value="2027-01-08T19:38:41Z"/>
          <nvpair id="vmferry-web2-caca9b27-prefers" name="vmferry-prefers" value="bravo"/>
          <nvpair id="vmferry-web2-caca9b27-set-1" name="vmferry-set-1" value="on-fail=block op=web2-migrate_from in=meta_attributes"/>
          <nvpair id="vmferry-web2-caca9b27-set-2" name="vmferry-set-2" value="on-fail=block op=web2-migrate_to in=meta_attributes"/>
        </meta_attributes>
      </primitive>
      <primitive class="ocf" id="db1" provider="heartbeat" type="VirtualDomain">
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
          <op id="db1-monitor" interval="60s" name="monitor" timeout="30s"/>
          <op id="db1-start" interval="0s" name="start" timeout="90s"/>
          <op id="db1-stop" interval="0s" name="stop" timeout="60s"/>
          <op id="db1-migrate_to" interval="0s" name="migrate_to" timeout="180s"/>
          <op id="db1-migrate_from" interval="0s" name="migrate_from" timeout="60s"/>
        </operations>
      </primitive>
      <primitive class="ocf" id="app1" provider="heartbeat" type="VirtualDomain">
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
          <op id="app1-monitor" interval="60s" name="monitor" timeout="30s"/>
          <op id="app1-start" interval="0s" name="start" timeout="90s"/>
          <op id="app1-stop" interval="0s" name="stop" timeout="60s"/>
          <op id="app1-migrate_to" interval="0s" name="migrate_to" timeout="180s"/>
          <op id="app1-migrate_from" interval="0s" name="migrate_from" timeout="60s"/>
        </operations>
        <meta_attributes id="vmferry-app1-caca9b27" score="INFINITY">
          <nvpair id="vmferry-app1-caca9b27-run" name="vmferry-run" value="caca9b27"/>
          <nvpair id="vmferry-app1-caca9b27-format" name="vmferry-format" value="5"/>
          <nvpair id="vmferry-app1-caca9b27-by" name="vmferry-by" value="root@vm"/>
          <nvpair id="vmferry-app1-caca9b27-since" name="vmferry-since" value="2027-01-08T19:38:41Z"/>
          <nvpair id="vmferry-app1-caca9b27-set-1" name="vmferry-set-1" value="maintenance=TRUE for=web2"/>
        </meta_attributes>
        <meta_attributes id="vmferry-app1-caca9b27-set-maintenance" score="-1">
          <rule id="vmferry-app1-caca9b27-set-maintenance-rule" score="0">
            <date_expression id="vmferry-app1-caca9b27-set-maintenance-end" operation="lt" end="2027-01-08T19:44:41Z"/>
          </rule>
          <nvpair id-ref="app1-utilization-0-maintenance"/>
          <nvpair id="vmferry-app1-caca9b27-set-maintenance-temporary" name="vmferry-temporary" value="caca9b27"/>
        </meta_attributes>
        <utilization id="app1-utilization">
          <nvpair id="app1-utilization-vmferry-temporary" name="vmferry-temporary" value="0"/>
        </utilization>
        <utilization id="app1-utilization-0" score="-1">
          <rule id="app1-utilization-0-rule" score="0">
            <date_expression id="app1-utilization-0-end" operation="lt" end="1970-01-01T00:00:00Z"/>
          </rule>
          <nvpair id="app1-utilization-0-vmferry-temporary" name="vmferry-temporary" value="0"/>
          <nvpair id="app1-utilization-0-maintenance" name="maintenance" value="TRUE"/>
        </utilization>
      </primitive>
      <group id="mail">
        <primitive class="ocf" id="mail-ip" provider="pacemaker" type="Dummy">
          <operations>
            <op id="mail-ip-monitor" interval="60s" name="monitor" timeout="20s"/>
          </operations>
        </primitive>
        <primitive class="ocf" id="mail1" provider="heartbeat" type="VirtualDomain">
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
            <op id="mail1-monitor" interval="60s" name="monitor" timeout="30s"/>
            <op id="mail1-start" interval="0s" name="start" timeout="90s"/>
            <op id="mail1-stop" interval="0s" name="stop" timeout="60s"/>
            <op id="mail1-migrate_to" interval="0s" name="migrate_to" timeout="180s"/>
            <op id="mail1-migrate_from" interval="0s" name="migrate_from" timeout="60s"/>
          </operations>
        </primitive>
      </group>
    </resources>
    <constraints>
      <rsc_location id="prefer-web1" node="alpha" rsc="web1" score="50"/>
      <rsc_location id="prefer-web2" node="alpha" rsc="web2" score="50"/>
      <rsc_location id="prefer-db1" node="bravo" rsc="db1" score="50"/>
      <rsc_location id="prefer-app1" node="charlie" rsc="app1" score="50"/>
      <rsc_order first="storage-clone" id="order-app1" kind="Mandatory" then="app1"/>
      <rsc_location id="prefer-mail" node="bravo" rsc="mail" score="50"/>
      <rsc_order id="app1-after-web2" first="web2" then="app1"/>
      <rsc_location id="cli-prefer-web2" rsc="web2" role="Started" node="bravo" score="INFINITY"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair id="rsc-options-resource-stickiness" name="resource-stickiness" value="100"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status>
    <node_state id="1" uname="alpha" in_ccm="true" crmd="online" crm-debug-origin="do_update_resource" join="member" expected="member">
      <transient_attributes id="1">
        <instance_attributes id="status-1">
          <nvpair id="status-1-.feature-set" name="#feature-set" value="3.16.1"/>
        </instance_attributes>
      </transient_attributes>
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="fencing" type="fence_lab" class="stonith">
            <lrm_rsc_op id="fencing_last_0" operation_key="fencing_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="25:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;25:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="15" rc-code="0" op-status="0" interval="0" last-rc-change="1799436627" exec-time="28" queue-time="0" op-digest="6c94f2d083261bab6283ff502cac62ee"/>
            <lrm_rsc_op id="fencing_monitor_120000" operation_key="fencing_monitor_120000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="26:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;26:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="16" rc-code="0" op-status="0" interval="120000" last-rc-change="1799436627" exec-time="27" queue-time="0" op-digest="a0773dad1110c05b5a31ce1cb5122301"/>
          </lrm_resource>
          <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="31:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;31:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="17" rc-code="0" op-status="0" interval="0" last-rc-change="1799436627" exec-time="92" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="storage_monitor_60000" operation_key="storage_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="32:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;32:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="18" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436627" exec-time="59" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="web1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web1_last_0" operation_key="web1_stop_0" operation="stop" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="23:30:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;23:30:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="70" rc-code="0" op-status="0" interval="0" last-rc-change="1799436840" exec-time="190" queue-time="0" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
            <lrm_rsc_op id="web1_monitor_60000" operation_key="web1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="25:32:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;25:32:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="74" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436887" exec-time="341" queue-time="0" op-digest="7cea6db6ec15216826e7833aee2e9de1"/>
            <lrm_rsc_op id="web1_migrate_to_0" operation_key="web1_migrate_to_0" operation="migrate_to" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="26:30:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;26:30:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="67" rc-code="0" op-status="0" interval="0" last-rc-change="1799436837" exec-time="3051" queue-time="0" migrate_source="alpha" migrate_target="charlie" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
            <lrm_rsc_op id="web1_migrate_from_0" operation_key="web1_migrate_from_0" operation="migrate_from" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="27:32:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;27:32:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="73" rc-code="0" op-status="0" interval="0" last-rc-change="1799436887" exec-time="282" queue-time="0" migrate_source="charlie" migrate_target="alpha" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
          </lrm_resource>
          <lrm_resource id="db1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="db1_last_0" operation_key="db1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="5:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;5:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="26" rc-code="7" op-status="0" interval="0" last-rc-change="1799436628" exec-time="623" queue-time="0" op-digest="7c5749a80c4951066eec6ebc8d49d91c"/>
          </lrm_resource>
          <lrm_resource id="app1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="app1_last_0" operation_key="app1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="6:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;6:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="33" rc-code="7" op-status="0" interval="0" last-rc-change="1799436632" exec-time="692" queue-time="0" op-digest="4590cb9abf6a5511b6fc421bfcc6028b"/>
          </lrm_resource>
          <lrm_resource id="mail-ip" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="7:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;7:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="38" rc-code="7" op-status="0" interval="0" last-rc-change="1799436633" exec-time="48" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
          </lrm_resource>
          <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="mail1_last_0" operation_key="mail1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="8:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;8:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="42" rc-code="7" op-status="0" interval="0" last-rc-change="1799436633" exec-time="324" queue-time="5" op-digest="a785ab5cf31db0935032b8cf7a39b506"/>
          </lrm_resource>
          <lrm_resource id="web2" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web2_last_0" operation_key="web2_stop_0" operation="stop" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="25:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;25:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="123" rc-code="0" op-status="0" interval="0" last-rc-change="1799437123" exec-time="73" queue-time="0" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
            <lrm_rsc_op id="web2_monitor_60000" operation_key="web2_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="27:92:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;27:92:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="120" rc-code="0" op-status="0" interval="60000" last-rc-change="1799437111" exec-time="149" queue-time="0" op-digest="3614a8132d118d93d1ca92ba144132fa"/>
            <lrm_rsc_op id="web2_migrate_to_0" operation_key="web2_migrate_to_0" operation="migrate_to" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="28:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;28:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="122" rc-code="0" op-status="0" interval="0" last-rc-change="1799437121" exec-time="1668" queue-time="0" migrate_source="alpha" migrate_target="bravo" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
            <lrm_rsc_op id="web2_migrate_from_0" operation_key="web2_migrate_from_0" operation="migrate_from" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="29:92:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;29:92:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="alpha" call-id="119" rc-code="0" op-status="0" interval="0" last-rc-change="1799437110" exec-time="149" queue-time="0" migrate_source="charlie" migrate_target="alpha" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
    </node_state>
    <node_state id="3" uname="charlie" in_ccm="true" crmd="online" crm-debug-origin="do_update_resource" join="member" expected="member">
      <lrm id="3">
        <lrm_resources>
          <lrm_resource id="fencing" type="fence_lab" class="stonith">
            <lrm_rsc_op id="fencing_last_0" operation_key="fencing_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="17:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;17:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="9" rc-code="7" op-status="0" interval="0" last-rc-change="1799436627" exec-time="16" queue-time="0" op-digest="6c94f2d083261bab6283ff502cac62ee"/>
          </lrm_resource>
          <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="29:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;29:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="19" rc-code="0" op-status="0" interval="0" last-rc-change="1799436628" exec-time="83" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="storage_monitor_60000" operation_key="storage_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="30:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;30:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="20" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436628" exec-time="31" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="db1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="db1_last_0" operation_key="db1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="21:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;21:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="24" rc-code="7" op-status="0" interval="0" last-rc-change="1799436628" exec-time="887" queue-time="0" op-digest="7c5749a80c4951066eec6ebc8d49d91c"/>
          </lrm_resource>
          <lrm_resource id="app1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="app1_last_0" operation_key="app1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="43:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;43:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="37" rc-code="0" op-status="0" interval="0" last-rc-change="1799436633" exec-time="2430" queue-time="0" op-digest="4590cb9abf6a5511b6fc421bfcc6028b"/>
          </lrm_resource>
          <lrm_resource id="mail-ip" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="23:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;23:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="32" rc-code="7" op-status="0" interval="0" last-rc-change="1799436629" exec-time="69" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
          </lrm_resource>
          <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="mail1_last_0" operation_key="mail1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="24:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;24:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="36" rc-code="7" op-status="0" interval="0" last-rc-change="1799436629" exec-time="461" queue-time="0" op-digest="a785ab5cf31db0935032b8cf7a39b506"/>
          </lrm_resource>
          <lrm_resource id="web1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web1_last_0" operation_key="web1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="12:34:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;12:34:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="59" rc-code="7" op-status="0" interval="0" last-rc-change="1799436890" exec-time="219" queue-time="0" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
          </lrm_resource>
          <lrm_resource id="web2" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web2_last_0" operation_key="web2_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="11:94:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;11:94:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="charlie" call-id="96" rc-code="7" op-status="0" interval="0" last-rc-change="1799437113" exec-time="136" queue-time="0" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
      <transient_attributes id="3">
        <instance_attributes id="status-3">
          <nvpair id="status-3-.feature-set" name="#feature-set" value="3.16.1"/>
        </instance_attributes>
      </transient_attributes>
    </node_state>
    <node_state id="2" uname="bravo" in_ccm="true" crmd="online" crm-debug-origin="do_update_resource" join="member" expected="member">
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="fencing" type="fence_lab" class="stonith">
            <lrm_rsc_op id="fencing_last_0" operation_key="fencing_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="9:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;9:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="9" rc-code="7" op-status="0" interval="0" last-rc-change="1799436627" exec-time="10" queue-time="0" op-digest="6c94f2d083261bab6283ff502cac62ee"/>
          </lrm_resource>
          <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="27:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;27:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="23" rc-code="0" op-status="0" interval="0" last-rc-change="1799436628" exec-time="108" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="storage_monitor_60000" operation_key="storage_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="28:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;28:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="24" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436628" exec-time="61" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="web1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web1_last_0" operation_key="web1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="11:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;11:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="17" rc-code="7" op-status="0" interval="0" last-rc-change="1799436627" exec-time="680" queue-time="0" op-digest="9c193a54831fb8412cf384f9b174bcf5"/>
          </lrm_resource>
          <lrm_resource id="db1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="db1_last_0" operation_key="db1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="41:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;41:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="37" rc-code="0" op-status="0" interval="0" last-rc-change="1799436629" exec-time="3212" queue-time="0" op-digest="7c5749a80c4951066eec6ebc8d49d91c"/>
            <lrm_rsc_op id="db1_monitor_60000" operation_key="db1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="42:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;42:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="38" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436632" exec-time="399" queue-time="0" op-digest="f7335d77be2b60949cab6422ef1cf8ee"/>
          </lrm_resource>
          <lrm_resource id="app1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="app1_last_0" operation_key="app1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="14:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;14:0:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="28" rc-code="7" op-status="0" interval="0" last-rc-change="1799436628" exec-time="958" queue-time="0" op-digest="4590cb9abf6a5511b6fc421bfcc6028b"/>
          </lrm_resource>
          <lrm_resource id="mail-ip" type="Dummy" class="ocf" provider="pacemaker">
            <lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="45:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;45:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="39" rc-code="0" op-status="0" interval="0" last-rc-change="1799436633" exec-time="40" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-force-restart="  state  " op-restart-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-secure-params="  passwd  " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/>
            <lrm_rsc_op id="mail-ip_monitor_60000" operation_key="mail-ip_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="46:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;46:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="40" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436633" exec-time="42" queue-time="0" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" op-secure-params="  passwd  " op-secure-digest="4811cef7f7f94e3a35a70be7916cb2fd"/>
          </lrm_resource>
          <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="mail1_last_0" operation_key="mail1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="47:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;47:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="41" rc-code="0" op-status="0" interval="0" last-rc-change="1799436633" exec-time="2357" queue-time="0" op-digest="a785ab5cf31db0935032b8cf7a39b506"/>
            <lrm_rsc_op id="mail1_monitor_60000" operation_key="mail1_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="48:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;48:0:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="42" rc-code="0" op-status="0" interval="60000" last-rc-change="1799436636" exec-time="261" queue-time="0" op-digest="ef5a4449c92d5c94282b9910c845bc69"/>
          </lrm_resource>
          <lrm_resource id="web2" type="VirtualDomain" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="web2_last_0" operation_key="web2_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="11:86:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:7;11:86:7:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="128" rc-code="7" op-status="0" interval="0" last-rc-change="1799437084" exec-time="158" queue-time="0" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
            <lrm_rsc_op id="web2_migrate_from_0" operation_key="web2_migrate_from_0" operation="migrate_from" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="29:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;29:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="129" rc-code="0" op-status="0" interval="0" last-rc-change="1799437123" exec-time="160" queue-time="0" migrate_source="alpha" migrate_target="bravo" op-digest="d0fe5fe4b40bf5b3c1fc5f64ba3de9e8"/>
            <lrm_rsc_op id="web2_monitor_60000" operation_key="web2_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="27:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" transition-magic="0:0;27:96:0:5bffc688-2736-486e-a47a-b8d0e6560a0f" exit-reason="" on_node="bravo" call-id="130" rc-code="0" op-status="0" interval="60000" last-rc-change="1799437123" exec-time="104" queue-time="0" op-digest="3614a8132d118d93d1ca92ba144132fa"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
      <transient_attributes id="2">
        <instance_attributes id="status-2">
          <nvpair id="status-2-.feature-set" name="#feature-set" value="3.16.1"/>
        </instance_attributes>
      </transient_attributes>
    </node_state>
  </status>
</cib>
