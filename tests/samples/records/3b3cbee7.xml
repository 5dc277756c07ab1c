<cib validate-with="pacemaker-3.8" admin_epoch="0" epoch="7" num_updates="3" crm_feature_set="3.16.1" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options-cluster_property_set">
        <nvpair id="cib-bootstrap-options-cluster_property_set-stonith-enabled" name="stonith-enabled" value="false"/>
        <nvpair id="cib-bootstrap-options-cluster_property_set-have-watchdog" name="have-watchdog" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="alpha"/>
      <node id="2" uname="bravo"/>
      <node id="3" uname="charlie"/>
    </nodes>
    <resources>
      <primitive id="moving" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="moving-instance_attributes">
          <nvpair id="moving-instance_attributes-config" name="config" value="/a"/>
        </instance_attributes>
        <meta_attributes id="moving-meta_attributes">
          <nvpair id="moving-meta_attributes-allow-migrate" name="allow-migrate" value="true"/>
        </meta_attributes>
        <operations>
          <op id="op-1" name="migrate_to" interval="0s" timeout="600s" on-fail="block">
            <instance_attributes id="vmferry-moving-tuning" score="INFINITY">
              <nvpair id="vmferry-moving-tuning-migrate_options" name="migrate_options" value="--auto-converge"/>
            </instance_attributes>
          </op>
          <op id="moving-migrate_from-interval-0s" name="migrate_from" interval="0s" on-fail="block"/>
        </operations>
        <meta_attributes id="vmferry-moving-3fa9c2d1" score="INFINITY">
          <nvpair id="vmferry-moving-3fa9c2d1-failure-timeout" name="failure-timeout" value="0"/>
          <nvpair id="vmferry-moving-3fa9c2d1-run" name="vmferry-run" value="3fa9c2d1"/>
          <nvpair id="vmferry-moving-3fa9c2d1-by" name="vmferry-by" value="root@vm"/>
          <nvpair id="vmferry-moving-3fa9c2d1-since" name="vmferry-since" value="2026-12-30T03:57:12Z"/>
          <nvpair id="vmferry-moving-3fa9c2d1-prefers" name="vmferry-prefers" value="bravo"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-1" name="vmferry-set-1" value="failure-timeout=0"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-2" name="vmferry-set-2" value="migrates-after=held"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-3" name="vmferry-set-3" value="on-fail=block op=moving-migrate_from-interval-0s"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-4" name="vmferry-set-4" value="on-fail=block op=op-1"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-5" name="vmferry-set-5" value="operation='interval=0s name=migrate_from' op=moving-migrate_from-interval-0s"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-6" name="vmferry-set-6" value="parameters=vmferry-moving-tuning op=op-1"/>
          <nvpair id="vmferry-moving-3fa9c2d1-set-7" name="vmferry-set-7" value="timeout=600s before=120s op=op-1"/>
        </meta_attributes>
      </primitive>
      <primitive id="held" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="held-instance_attributes">
          <nvpair id="held-instance_attributes-config" name="config" value="/b"/>
        </instance_attributes>
        <meta_attributes id="held-meta_attributes">
          <nvpair id="held-meta_attributes-allow-migrate" name="allow-migrate" value="true"/>
        </meta_attributes>
        <operations>
          <op id="op-2" name="migrate_to" interval="0s" timeout="120s"/>
        </operations>
        <meta_attributes id="vmferry-held-3fa9c2d1" score="INFINITY">
          <nvpair id="vmferry-held-3fa9c2d1-maintenance" name="maintenance" value="true"/>
          <nvpair id="vmferry-held-3fa9c2d1-run" name="vmferry-run" value="3fa9c2d1"/>
          <nvpair id="vmferry-held-3fa9c2d1-by" name="vmferry-by" value="root@vm"/>
          <nvpair id="vmferry-held-3fa9c2d1-since" name="vmferry-since" value="2026-12-30T03:57:12Z"/>
          <nvpair id="vmferry-held-3fa9c2d1-set-1" name="vmferry-set-1" value="maintenance=true for=moving"/>
        </meta_attributes>
      </primitive>
      <primitive id="bare" class="ocf" provider="heartbeat" type="VirtualDomain">
        <instance_attributes id="bare-instance_attributes">
          <nvpair id="bare-instance_attributes-config" name="config" value="/c"/>
        </instance_attributes>
        <operations>
          <op id="op-3" name="migrate_to" interval="0s" timeout="120s"/>
        </operations>
        <meta_attributes id="vmferry-bare-3fa9c2d1" score="INFINITY">
          <nvpair id="vmferry-bare-3fa9c2d1-maintenance" name="maintenance" value="true"/>
          <nvpair id="vmferry-bare-3fa9c2d1-run" name="vmferry-run" value="3fa9c2d1"/>
          <nvpair id="vmferry-bare-3fa9c2d1-by" name="vmferry-by" value="root@vm"/>
          <nvpair id="vmferry-bare-3fa9c2d1-since" name="vmferry-since" value="2026-12-30T03:57:12Z"/>
          <nvpair id="vmferry-bare-3fa9c2d1-set-1" name="vmferry-set-1" value="maintenance=true for=moving"/>
        </meta_attributes>
      </primitive>
    </resources>
    <constraints>
      <rsc_location id="cli-prefer-moving" rsc="moving" role="Started" node="bravo" score="INFINITY"/>
      <rsc_order id="vmferry-moving-turn" first="held" then="moving" kind="Serialize"/>
    </constraints>
  </configuration>
  <status/>
</cib>
