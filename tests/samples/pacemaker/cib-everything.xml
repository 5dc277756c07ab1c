<cib validate-with="pacemaker-3.8" epoch="40" num_updates="3" admin_epoch="1" crm_feature_set="3.16.1" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="o1" name="stonith-enabled" value="true"/>
        <nvpair id="o2" name="cluster-name" value="rich"/>
        <nvpair id="o3" name="dc-version" value="2.1.5-a3f44794f94"/>
        <nvpair id="o4" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="o5" name="have-watchdog" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="alpha"/>
      <node id="2" uname="bravo">
        <instance_attributes id="nodes-2"><nvpair id="n2s" name="standby" value="on"/></instance_attributes>
      </node>
      <node id="3" uname="charlie">
        <instance_attributes id="nodes-3"><nvpair id="n3m" name="maintenance" value="true"/></instance_attributes>
      </node>
      <node id="4" uname="delta"/>
      <node id="5" uname="echo"/>
      <node id="6" uname="foxtrot"/>
    </nodes>
    <resources>
      <primitive id="fence" class="stonith" type="external/ssh"/>
      <group id="mail">
        <primitive id="mail-ip" class="ocf" provider="heartbeat" type="IPaddr2"/>
        <primitive id="mail1" class="ocf" provider="heartbeat" type="VirtualDomain">
          <instance_attributes id="mail1-ia"><nvpair id="mail1-c" name="config" value="/srv/mail1.xml"/></instance_attributes>
        </primitive>
      </group>
      <clone id="storage-clone">
        <primitive id="storage" class="ocf" provider="pacemaker" type="Dummy"/>
      </clone>
      <clone id="drbd-clone">
        <meta_attributes id="drbd-m"><nvpair id="drbd-mp" name="promotable" value="true"/></meta_attributes>
        <primitive id="drbd" class="ocf" provider="linbit" type="drbd"/>
      </clone>
      <bundle id="web">
        <docker image="example/web:1" replicas="1"/>
        <network control-port="3121" ip-range-start="192.0.2.10"/>
        <primitive id="httpd" class="ocf" provider="heartbeat" type="apache"/>
      </bundle>
      <primitive id="remote1" class="ocf" provider="pacemaker" type="remote"/>
      <primitive id="guestvm" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="guestvm-ia"><nvpair id="guestvm-c" name="config" value="/srv/guestvm.xml"/></instance_attributes>
        <meta_attributes id="guestvm-m"><nvpair id="guestvm-r" name="remote-node" value="guest1"/></meta_attributes>
      </primitive>
      <primitive id="lost" class="ocf" provider="heartbeat" type="VirtualDomain"/>
      <primitive id="broken" class="ocf" provider="heartbeat" type="VirtualDomain"/>
      <primitive id="held" class="ocf" provider="heartbeat" type="VirtualDomain">
        <meta_attributes id="held-m"><nvpair id="held-mm" name="is-managed" value="false"/></meta_attributes>
      </primitive>
    </resources>
    <constraints/>
  </configuration>
  <status>
    <node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="1"><lrm_resources>
        <lrm_resource id="mail-ip" type="IPaddr2" class="ocf" provider="heartbeat"><lrm_rsc_op id="mail-ip_last_0" operation_key="mail-ip_start_0" operation="start" crm_feature_set="3.16.1" transition-key="10:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;10:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="10" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="mail1" type="VirtualDomain" class="ocf" provider="heartbeat"><lrm_rsc_op id="mail1_last_0" operation_key="mail1_start_0" operation="start" crm_feature_set="3.16.1" transition-key="11:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;11:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="11" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker"><lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm_feature_set="3.16.1" transition-key="12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="12" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="drbd" type="drbd" class="ocf" provider="linbit"><lrm_rsc_op id="drbd_last_0" operation_key="drbd_promote_0" operation="promote" crm_feature_set="3.16.1" transition-key="13:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;13:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="13" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="remote1" type="remote" class="ocf" provider="pacemaker"><lrm_rsc_op id="remote1_last_0" operation_key="remote1_start_0" operation="start" crm_feature_set="3.16.1" transition-key="15:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;15:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="15" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="guestvm" type="VirtualDomain" class="ocf" provider="heartbeat"><lrm_rsc_op id="guestvm_last_0" operation_key="guestvm_start_0" operation="start" crm_feature_set="3.16.1" transition-key="16:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;16:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="16" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="held" type="VirtualDomain" class="ocf" provider="heartbeat"><lrm_rsc_op id="held_last_0" operation_key="held_start_0" operation="start" crm_feature_set="3.16.1" transition-key="17:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;17:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="17" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="broken" type="VirtualDomain" class="ocf" provider="heartbeat"><lrm_rsc_op id="broken_last_0" operation_key="broken_start_0" operation="start" crm_feature_set="3.16.1" transition-key="18:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:1;18:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="18" rc-code="1" op-status="4" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" exit-reason="no such file" on_node="alpha"/><lrm_rsc_op id="broken_last_failure_0" operation_key="broken_start_0" operation="start" crm_feature_set="3.16.1" transition-key="18:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:1;18:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="18" rc-code="1" op-status="4" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" exit-reason="no such file" on_node="alpha"/></lrm_resource>
        <lrm_resource id="web-docker-0" type="docker" class="ocf" provider="heartbeat"><lrm_rsc_op id="web-docker-0_last_0" operation_key="web-docker-0_start_0" operation="start" crm_feature_set="3.16.1" transition-key="20:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;20:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="20" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="web-ip-192.0.2.10" type="IPaddr2" class="ocf" provider="heartbeat"><lrm_rsc_op id="web-ip-192.0.2.10_last_0" operation_key="web-ip-192.0.2.10_start_0" operation="start" crm_feature_set="3.16.1" transition-key="19:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;19:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="19" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="web-0" type="remote" class="ocf" provider="pacemaker"><lrm_rsc_op id="web-0_last_0" operation_key="web-0_start_0" operation="start" crm_feature_set="3.16.1" transition-key="21:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;21:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="21" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="guest1" type="remote" class="ocf" provider="pacemaker"><lrm_rsc_op id="guest1_last_0" operation_key="guest1_start_0" operation="start" crm_feature_set="3.16.1" transition-key="22:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;22:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="22" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
      </lrm_resources></lrm>
    </node_state>
    <node_state id="2" uname="bravo" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="2"><lrm_resources>
        <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker"><lrm_rsc_op id="storage_last_0" operation_key="storage_stop_0" operation="stop" crm_feature_set="3.16.1" transition-key="12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="12" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
        <lrm_resource id="drbd" type="drbd" class="ocf" provider="linbit"><lrm_rsc_op id="drbd_last_0" operation_key="drbd_start_0" operation="start" crm_feature_set="3.16.1" transition-key="13:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;13:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="13" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
      </lrm_resources></lrm></node_state>
    <node_state id="3" uname="charlie" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="3"><lrm_resources>
        <lrm_resource id="storage" type="Dummy" class="ocf" provider="pacemaker"><lrm_rsc_op id="storage_last_0" operation_key="storage_start_0" operation="start" crm_feature_set="3.16.1" transition-key="12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="12" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
      </lrm_resources></lrm></node_state>
    <node_state id="4" uname="delta" in_ccm="false" crmd="offline" join="down" expected="member"><lrm id="4"><lrm_resources>
        <lrm_resource id="lost" type="VirtualDomain" class="ocf" provider="heartbeat"><lrm_rsc_op id="lost_last_0" operation_key="lost_start_0" operation="start" crm_feature_set="3.16.1" transition-key="12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;12:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="12" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
      </lrm_resources></lrm></node_state>
    <node_state id="5" uname="echo" in_ccm="true" crmd="online" join="pending" expected="member"/>
    <node_state id="6" uname="foxtrot" in_ccm="false" crmd="offline" join="down" expected="down"/>
    <node_state remote_node="true" id="remote1" uname="remote1" in_ccm="true"><lrm id="remote1"><lrm_resources/></lrm></node_state>
    <node_state remote_node="true" id="guest1" uname="guest1" in_ccm="true"><lrm id="guest1"><lrm_resources/></lrm></node_state>
    <node_state remote_node="true" id="web-0" uname="web-0" in_ccm="true"><lrm id="web-0"><lrm_resources>
        <lrm_resource id="httpd" type="apache" class="ocf" provider="heartbeat"><lrm_rsc_op id="httpd_last_0" operation_key="httpd_start_0" operation="start" crm_feature_set="3.16.1" transition-key="3:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" transition-magic="0:0;3:0:0:6213151e-bf08-4320-ae74-823651bb7fb6" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1795397258" exec-time="1500" queue-time="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" on_node="alpha"/></lrm_resource>
    </lrm_resources></lrm></node_state>
  </status>
</cib>
