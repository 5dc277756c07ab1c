<pacemaker-result api-version="2.38" request="crm_attribute --list-options=cluster --all --output-as=xml">
  <resource-agent name="cluster-options" version="3.0.0">
    <version>1.1</version>
    <longdesc lang="en">Also known as properties, these are options that affect behavior across the entire cluster. They are configured within cluster_property_set elements inside the crm_config subsection of the CIB configuration section.</longdesc>
    <shortdesc lang="en">Pacemaker cluster options</shortdesc>
    <parameters>
      <parameter name="dc-version" advanced="0" generated="1">
        <longdesc lang="en">Includes a hash which identifies the exact revision the code was built from. Used for diagnostic purposes.</longdesc>
        <shortdesc lang="en">Pacemaker version on cluster node elected Designated Controller (DC)</shortdesc>
        <content type="version"/>
      </parameter>
      <parameter name="cluster-infrastructure" advanced="0" generated="1">
        <longdesc lang="en">Used for informational and diagnostic purposes.</longdesc>
        <shortdesc lang="en">The messaging layer on which Pacemaker is currently running</shortdesc>
        <content type="string"/>
      </parameter>
      <parameter name="cluster-name" advanced="0" generated="0">
        <longdesc lang="en">This optional value is mostly for users' convenience as desired in administration, but may also be used in Pacemaker configuration rules via the #cluster-name node attribute, and by higher-level tools and resource agents.</longdesc>
        <shortdesc lang="en">An arbitrary name for the cluster</shortdesc>
        <content type="string"/>
      </parameter>
      <parameter name="dc-deadtime" advanced="0" generated="0">
        <longdesc lang="en">The optimal value will depend on the speed and load of your network and the type of switches used.</longdesc>
        <shortdesc lang="en">How long to wait for a response from other nodes during start-up</shortdesc>
        <content type="duration" default="20s"/>
      </parameter>
      <parameter name="cluster-recheck-interval" advanced="0" generated="0">
        <longdesc lang="en">Pacemaker is primarily event-driven, and looks ahead to know when to recheck cluster state for failure-timeout settings and most time-based rules. However, it will also recheck the cluster after this amount of inactivity, to evaluate rules with date specifications and serve as a fail-safe for certain types of scheduler bugs. A value of 0 disables polling. A positive value sets an interval in seconds, unless other units are specified (for example, "5min").</longdesc>
        <shortdesc lang="en">Polling interval to recheck cluster state and evaluate rules with date specifications</shortdesc>
        <content type="duration" default="15min"/>
      </parameter>
      <parameter name="fence-reaction" advanced="0" generated="0">
        <longdesc lang="en">A cluster node may receive notification of a "succeeded" fencing that targeted it if fencing is misconfigured, or if fabric fencing is in use that doesn't cut cluster communication. Use "stop" to attempt to immediately stop Pacemaker and stay stopped, or "panic" to attempt to immediately reboot the local node, falling back to stop on failure.</longdesc>
        <shortdesc lang="en">How a cluster node should react if notified of its own fencing</shortdesc>
        <content type="select" default="stop">
          <option value="stop"/>
          <option value="panic"/>
        </content>
      </parameter>
      <parameter name="election-timeout" advanced="1" generated="0">
        <longdesc lang="en">Declare an election failed if it is not decided within this much time. If you need to adjust this value, it probably indicates the presence of a bug.</longdesc>
        <shortdesc lang="en">Declare an election failed if it is not decided within this much time. If you need to adjust this value, it probably indicates the presence of a bug.</shortdesc>
        <content type="duration" default="2min"/>
      </parameter>
      <parameter name="shutdown-escalation" advanced="1" generated="0">
        <longdesc lang="en">Exit immediately if shutdown does not complete within this much time. If you need to adjust this value, it probably indicates the presence of a bug.</longdesc>
        <shortdesc lang="en">Exit immediately if shutdown does not complete within this much time. If you need to adjust this value, it probably indicates the presence of a bug.</shortdesc>
        <content type="duration" default="20min"/>
      </parameter>
      <parameter name="join-integration-timeout" advanced="1" generated="0">
        <longdesc lang="en">If you need to adjust this value, it probably indicates the presence of a bug.</longdesc>
        <shortdesc lang="en">If you need to adjust this value, it probably indicates the presence of a bug.</shortdesc>
        <content type="duration" default="3min"/>
      </parameter>
      <parameter name="join-finalization-timeout" advanced="1" generated="0">
        <longdesc lang="en">If you need to adjust this value, it probably indicates the presence of a bug.</longdesc>
        <shortdesc lang="en">If you need to adjust this value, it probably indicates the presence of a bug.</shortdesc>
        <content type="duration" default="30min"/>
      </parameter>
      <parameter name="transition-delay" advanced="1" generated="0">
        <longdesc lang="en">Delay cluster recovery for this much time to allow for additional events to occur. Useful if your configuration is sensitive to the order in which ping updates arrive.</longdesc>
        <shortdesc lang="en">Enabling this option will slow down cluster recovery under all conditions</shortdesc>
        <content type="duration" default="0s"/>
      </parameter>
      <parameter name="no-quorum-policy" advanced="0" generated="0">
        <longdesc lang="en">What to do when the cluster does not have quorum</longdesc>
        <shortdesc lang="en">What to do when the cluster does not have quorum</shortdesc>
        <content type="select" default="stop">
          <option value="stop"/>
          <option value="freeze"/>
          <option value="ignore"/>
          <option value="demote"/>
          <option value="fence"/>
          <option value="suicide"/>
        </content>
      </parameter>
      <parameter name="shutdown-lock" advanced="0" generated="0">
        <longdesc lang="en">When true, resources active on a node when it is cleanly shut down are kept "locked" to that node (not allowed to run elsewhere) until they start again on that node after it rejoins (or for at most shutdown-lock-limit, if set). Stonith resources and Pacemaker Remote connections are never locked. Clone and bundle instances and the promoted role of promotable clones are currently never locked, though support could be added in a future release.</longdesc>
        <shortdesc lang="en">Whether to lock resources to a cleanly shut down node</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="shutdown-lock-limit" advanced="0" generated="0">
        <longdesc lang="en">If shutdown-lock is true and this is set to a nonzero time duration, shutdown locks will expire after this much time has passed since the shutdown was initiated, even if the node has not rejoined.</longdesc>
        <shortdesc lang="en">Do not lock resources to a cleanly shut down node longer than this</shortdesc>
        <content type="duration" default="0"/>
      </parameter>
      <parameter name="enable-acl" advanced="0" generated="0">
        <longdesc lang="en">Enable Access Control Lists (ACLs) for the CIB</longdesc>
        <shortdesc lang="en">Enable Access Control Lists (ACLs) for the CIB</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="symmetric-cluster" advanced="0" generated="0">
        <longdesc lang="en">Whether resources can run on any node by default</longdesc>
        <shortdesc lang="en">Whether resources can run on any node by default</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="maintenance-mode" advanced="0" generated="0">
        <longdesc lang="en">Whether the cluster should refrain from monitoring, starting, and stopping resources</longdesc>
        <shortdesc lang="en">Whether the cluster should refrain from monitoring, starting, and stopping resources</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="start-failure-is-fatal" advanced="0" generated="0">
        <longdesc lang="en">When true, the cluster will immediately ban a resource from a node if it fails to start there. When false, the cluster will instead check the resource's fail count against its migration-threshold.</longdesc>
        <shortdesc lang="en">Whether a start failure should prevent a resource from being recovered on the same node</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="enable-startup-probes" advanced="0" generated="0">
        <longdesc lang="en">Whether the cluster should check for active resources during start-up</longdesc>
        <shortdesc lang="en">Whether the cluster should check for active resources during start-up</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="stonith-enabled" advanced="1" generated="0">
        <longdesc lang="en">If false, unresponsive nodes are immediately assumed to be harmless, and resources that were active on them may be recovered elsewhere. This can result in a "split-brain" situation, potentially leading to data loss and/or service unavailability.</longdesc>
        <shortdesc lang="en">Whether nodes may be fenced as part of recovery</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="stonith-action" advanced="0" generated="0">
        <longdesc lang="en">Action to send to fence device when a node needs to be fenced</longdesc>
        <shortdesc lang="en">Action to send to fence device when a node needs to be fenced</shortdesc>
        <content type="select" default="reboot">
          <option value="reboot"/>
          <option value="off"/>
        </content>
      </parameter>
      <parameter name="stonith-timeout" advanced="0" generated="0">
        <longdesc lang="en">How long to wait for on, off, and reboot fence actions to complete by default</longdesc>
        <shortdesc lang="en">How long to wait for on, off, and reboot fence actions to complete by default</shortdesc>
        <content type="duration" default="60s"/>
      </parameter>
      <parameter name="have-watchdog" advanced="0" generated="1">
        <longdesc lang="en">This is set automatically by the cluster according to whether SBD is detected to be in use. User-configured values are ignored. The value `true` is meaningful if diskless SBD is used and `stonith-watchdog-timeout` is nonzero. In that case, if fencing is required, watchdog-based self-fencing will be performed via SBD without requiring a fencing resource explicitly configured.</longdesc>
        <shortdesc lang="en">Whether watchdog integration is enabled</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="stonith-watchdog-timeout" advanced="0" generated="0">
        <longdesc lang="en">If this is set to a positive value, lost nodes are assumed to achieve self-fencing using watchdog-based SBD within this much time. This does not require a fencing resource to be explicitly configured, though a fence_watchdog resource can be configured, to limit use to specific nodes. If this is set to 0 (the default), the cluster will never assume watchdog-based self-fencing. If this is set to a negative value, the cluster will use twice the local value of the `SBD_WATCHDOG_TIMEOUT` environment variable if that is positive, or otherwise treat this as 0. WARNING: When used, this timeout must be larger than `SBD_WATCHDOG_TIMEOUT` on all nodes that use watchdog-based SBD, and Pacemaker will refuse to start on any of those nodes where this is not true for the local value or SBD is not active. When this is set to a negative value, `SBD_WATCHDOG_TIMEOUT` must be set to the same value on all nodes that use SBD, otherwise data corruption or loss could occur.</longdesc>
        <shortdesc lang="en">How long before nodes can be assumed to be safely down when watchdog-based self-fencing via SBD is in use</shortdesc>
        <content type="timeout" default="0"/>
      </parameter>
      <parameter name="stonith-max-attempts" advanced="0" generated="0">
        <longdesc lang="en">How many times fencing can fail before it will no longer be immediately re-attempted on a target</longdesc>
        <shortdesc lang="en">How many times fencing can fail before it will no longer be immediately re-attempted on a target</shortdesc>
        <content type="score" default="10"/>
      </parameter>
      <parameter name="concurrent-fencing" advanced="0" generated="0">
        <deprecated/>
        <longdesc lang="en">Allow performing fencing operations in parallel</longdesc>
        <shortdesc lang="en">Allow performing fencing operations in parallel</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="startup-fencing" advanced="1" generated="0">
        <longdesc lang="en">Setting this to false may lead to a "split-brain" situation, potentially leading to data loss and/or service unavailability.</longdesc>
        <shortdesc lang="en">Whether to fence unseen nodes at start-up</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="priority-fencing-delay" advanced="0" generated="0">
        <longdesc lang="en">Apply specified delay for the fencings that are targeting the lost nodes with the highest total resource priority in case we don't have the majority of the nodes in our cluster partition, so that the more significant nodes potentially win any fencing match, which is especially meaningful under split-brain of 2-node cluster. A promoted resource instance takes the base priority + 1 on calculation if the base priority is not 0. Any static/random delays that are introduced by `pcmk_delay_base/max` configured for the corresponding fencing resources will be added to this delay. This delay should be significantly greater than, safely twice, the maximum `pcmk_delay_base/max`. By default, priority fencing delay is disabled.</longdesc>
        <shortdesc lang="en">Apply fencing delay targeting the lost nodes with the highest total resource priority</shortdesc>
        <content type="duration" default="0"/>
      </parameter>
      <parameter name="node-pending-timeout" advanced="0" generated="0">
        <longdesc lang="en">Fence nodes that do not join the controller process group within this much time after joining the cluster, to allow the cluster to continue managing resources. A value of 0 means never fence pending nodes. Setting the value to 2h means fence nodes after 2 hours.</longdesc>
        <shortdesc lang="en">How long to wait for a node that has joined the cluster to join the controller process group</shortdesc>
        <content type="duration" default="0"/>
      </parameter>
      <parameter name="cluster-delay" advanced="0" generated="0">
        <longdesc lang="en">The node elected Designated Controller (DC) will consider an action failed if it does not get a response from the node executing the action within this time (after considering the action's own timeout). The "correct" value will depend on the speed and load of your network and cluster nodes.</longdesc>
        <shortdesc lang="en">Maximum time for node-to-node communication</shortdesc>
        <content type="duration" default="60s"/>
      </parameter>
      <parameter name="load-threshold" advanced="0" generated="0">
        <longdesc lang="en">The cluster will slow down its recovery process when the amount of system resources used (currently CPU) approaches this limit</longdesc>
        <shortdesc lang="en">Maximum amount of system load that should be used by cluster nodes</shortdesc>
        <content type="percentage" default="80%"/>
      </parameter>
      <parameter name="node-action-limit" advanced="0" generated="0">
        <longdesc lang="en">Maximum number of jobs that can be scheduled per node (defaults to 2x cores)</longdesc>
        <shortdesc lang="en">Maximum number of jobs that can be scheduled per node (defaults to 2x cores)</shortdesc>
        <content type="integer" default="0"/>
      </parameter>
      <parameter name="batch-limit" advanced="0" generated="0">
        <longdesc lang="en">The "correct" value will depend on the speed and load of your network and cluster nodes. If set to 0, the cluster will impose a dynamically calculated limit when any node has a high load.</longdesc>
        <shortdesc lang="en">Maximum number of jobs that the cluster may execute in parallel across all nodes</shortdesc>
        <content type="integer" default="0"/>
      </parameter>
      <parameter name="migration-limit" advanced="0" generated="0">
        <longdesc lang="en">The number of live migration actions that the cluster is allowed to execute in parallel on a node (-1 means no limit)</longdesc>
        <shortdesc lang="en">The number of live migration actions that the cluster is allowed to execute in parallel on a node (-1 means no limit)</shortdesc>
        <content type="integer" default="-1"/>
      </parameter>
      <parameter name="cluster-ipc-limit" advanced="0" generated="0">
        <longdesc lang="en">Raise this if log has "Evicting client" messages for cluster daemon PIDs (a good value is the number of resources in the cluster multiplied by the number of nodes).</longdesc>
        <shortdesc lang="en">Maximum IPC message backlog before disconnecting a cluster daemon</shortdesc>
        <content type="nonnegative_integer" default="500"/>
      </parameter>
      <parameter name="stop-all-resources" advanced="0" generated="0">
        <longdesc lang="en">Whether the cluster should stop all active resources</longdesc>
        <shortdesc lang="en">Whether the cluster should stop all active resources</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="stop-orphan-resources" advanced="0" generated="0">
        <longdesc lang="en">Whether to stop resources that were removed from the configuration</longdesc>
        <shortdesc lang="en">Whether to stop resources that were removed from the configuration</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="stop-orphan-actions" advanced="0" generated="0">
        <longdesc lang="en">Whether to cancel recurring actions removed from the configuration</longdesc>
        <shortdesc lang="en">Whether to cancel recurring actions removed from the configuration</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="pe-error-series-max" advanced="0" generated="0">
        <longdesc lang="en">Zero to disable, -1 to store unlimited.</longdesc>
        <shortdesc lang="en">The number of scheduler inputs resulting in errors to save</shortdesc>
        <content type="integer" default="-1"/>
      </parameter>
      <parameter name="pe-warn-series-max" advanced="0" generated="0">
        <longdesc lang="en">Zero to disable, -1 to store unlimited.</longdesc>
        <shortdesc lang="en">The number of scheduler inputs resulting in warnings to save</shortdesc>
        <content type="integer" default="5000"/>
      </parameter>
      <parameter name="pe-input-series-max" advanced="0" generated="0">
        <longdesc lang="en">Zero to disable, -1 to store unlimited.</longdesc>
        <shortdesc lang="en">The number of scheduler inputs without errors or warnings to save</shortdesc>
        <content type="integer" default="4000"/>
      </parameter>
      <parameter name="node-health-strategy" advanced="0" generated="0">
        <longdesc lang="en">Requires external entities to create node attributes (named with the prefix "#health") with values "red", "yellow", or "green".</longdesc>
        <shortdesc lang="en">How cluster should react to node health attributes</shortdesc>
        <content type="select" default="none">
          <option value="none"/>
          <option value="migrate-on-red"/>
          <option value="only-green"/>
          <option value="progressive"/>
          <option value="custom"/>
        </content>
      </parameter>
      <parameter name="node-health-base" advanced="0" generated="0">
        <longdesc lang="en">Only used when "node-health-strategy" is set to "progressive".</longdesc>
        <shortdesc lang="en">Base health score assigned to a node</shortdesc>
        <content type="score" default="0"/>
      </parameter>
      <parameter name="node-health-green" advanced="0" generated="0">
        <longdesc lang="en">Only used when "node-health-strategy" is set to "custom" or "progressive".</longdesc>
        <shortdesc lang="en">The score to use for a node health attribute whose value is "green"</shortdesc>
        <content type="score" default="0"/>
      </parameter>
      <parameter name="node-health-yellow" advanced="0" generated="0">
        <longdesc lang="en">Only used when "node-health-strategy" is set to "custom" or "progressive".</longdesc>
        <shortdesc lang="en">The score to use for a node health attribute whose value is "yellow"</shortdesc>
        <content type="score" default="0"/>
      </parameter>
      <parameter name="node-health-red" advanced="0" generated="0">
        <longdesc lang="en">Only used when "node-health-strategy" is set to "custom" or "progressive".</longdesc>
        <shortdesc lang="en">The score to use for a node health attribute whose value is "red"</shortdesc>
        <content type="score" default="-INFINITY"/>
      </parameter>
      <parameter name="placement-strategy" advanced="0" generated="0">
        <longdesc lang="en">How the cluster should allocate resources to nodes</longdesc>
        <shortdesc lang="en">How the cluster should allocate resources to nodes</shortdesc>
        <content type="select" default="default">
          <option value="default"/>
          <option value="utilization"/>
          <option value="minimal"/>
          <option value="balanced"/>
        </content>
      </parameter>
    </parameters>
  </resource-agent>
  <status code="0" message="OK"/>
</pacemaker-result>
