<?xml version="1.0"?>
<crm_mon version="2.0.2">
    <summary>
        <stack type="corosync" />
        <current_dc present="true" version="2.0.2-744a30d655" name="alpha" id="1" with_quorum="true" />
        <last_update time="Mon Nov 23 01:29:56 2026" />
        <last_change time="Mon Nov 23 01:29:50 2026" user="root" client="crm_resource" origin="alpha" />
        <nodes_configured number="2" />
        <resources_configured number="3" disabled="0" blocked="0" />
        <cluster_options stonith-enabled="true" symmetric-cluster="true" no-quorum-policy="stop" maintenance-mode="false" />
    </summary>
    <nodes>
        <node name="alpha" id="1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" shutdown="false" expected_up="true" is_dc="true" resources_running="2" type="member" />
        <node name="bravo" id="2" online="true" standby="false" standby_onfail="true" maintenance="false" pending="false" unclean="false" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member" />
    </nodes>
    <resources>
        <resource id="vm1" resource_agent="ocf::heartbeat:VirtualDomain" role="Migrating" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1" pending="Migrating" >
            <node name="alpha" id="1" cached="true"/>
        </resource>
        <clone id="drbd-clone" multi_state="true" unique="false" managed="true" failed="false" failure_ignored="false" >
            <resource id="drbd" resource_agent="ocf::linbit:drbd" role="Master" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1" >
                <node name="alpha" id="1" cached="true"/>
            </resource>
            <resource id="drbd" resource_agent="ocf::linbit:drbd" role="Slave" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1" >
                <node name="bravo" id="2" cached="true"/>
            </resource>
        </clone>
    </resources>
    <failures>
        <failure op_key="vm1_migrate_to_0" node="alpha" exitstatus="unknown error" exitreason="vm1: live migration to bravo failed: 1" exitcode="1" call="19" status="complete" last-rc-change="Mon Nov 23 01:28:27 2026" queued="0" exec="34685" interval="0" task="migrate_to" />
    </failures>
    <fence_history>
        <fence_event target="bravo" action="reboot" state="success" origin="alpha" client="pacemaker-controld.912" delegate="alpha" completed="Mon Nov 23 01:20:11 2026" />
        <fence_event target="bravo" action="reboot" state="pending" origin="alpha" client="stonith_admin.940" />
    </fence_history>
    <tickets>
    </tickets>
    <bans>
    </bans>
</crm_mon>
