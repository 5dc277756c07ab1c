<pacemaker-result api-version="2.38" request="crm_resource --list-options=primitive --all --output-as=xml">
  <resource-agent name="primitive-meta" version="3.0.0">
    <version>1.1</version>
    <longdesc lang="en">Meta-attributes applicable to primitive resources</longdesc>
    <shortdesc lang="en">Primitive meta-attributes</shortdesc>
    <parameters>
      <parameter name="priority" advanced="0" generated="0">
        <longdesc lang="en">If not all resources can be active, the cluster will stop lower-priority resources in order to keep higher-priority ones active.</longdesc>
        <shortdesc lang="en">Resource assignment priority</shortdesc>
        <content type="score" default="0"/>
      </parameter>
      <parameter name="critical" advanced="0" generated="0">
        <longdesc lang="en">Use this value as the default for influence in all colocation constraints involving this resource, as well as in the implicit colocation constraints created if this resource is in a group.</longdesc>
        <shortdesc lang="en">Default value for influence in colocation constraints</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="target-role" advanced="0" generated="0">
        <longdesc lang="en">"Stopped" forces the resource to be stopped. "Started" allows the resource to be started (and in the case of promotable clone resources, promoted if appropriate). "Unpromoted" allows the resource to be started, but only in the unpromoted role if the resource is promotable. "Promoted" is equivalent to "Started".</longdesc>
        <shortdesc lang="en">State the cluster should attempt to keep this resource in</shortdesc>
        <content type="select" default="Started">
          <option value="Stopped"/>
          <option value="Started"/>
          <option value="Unpromoted"/>
          <option value="Promoted"/>
        </content>
      </parameter>
      <parameter name="is-managed" advanced="0" generated="0">
        <longdesc lang="en">If false, the cluster will not start, stop, promote, or demote the resource on any node. Recurring actions for the resource are unaffected. If true, a true value for the maintenance-mode cluster option, the maintenance node attribute, or the maintenance resource meta-attribute overrides this.</longdesc>
        <shortdesc lang="en">Whether the cluster is allowed to actively change the resource's state</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
      <parameter name="maintenance" advanced="0" generated="0">
        <longdesc lang="en">If true, the cluster will not start, stop, promote, or demote the resource on any node, and will pause any recurring monitors (except those specifying role as "Stopped"). If false, a true value for the maintenance-mode cluster option or maintenance node attribute overrides this.</longdesc>
        <shortdesc lang="en">If true, the cluster will not schedule any actions involving the resource</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="resource-stickiness" advanced="0" generated="0">
        <longdesc lang="en">Score to add to the current node when a resource is already active. This allows running resources to stay where they are, even if they would be placed elsewhere if they were being started from a stopped state. The default is 1 for individual clone instances, and 0 for all other resources.</longdesc>
        <shortdesc lang="en">Score to add to the current node when a resource is already active</shortdesc>
        <content type="score"/>
      </parameter>
      <parameter name="requires" advanced="0" generated="0">
        <longdesc lang="en">Conditions under which the resource can be started. "nothing" means the cluster can always start this resource. "quorum" means the cluster can start this resource only if a majority of the configured nodes are active. "fencing" means the cluster can start this resource only if a majority of the configured nodes are active and any failed or unknown nodes have been fenced. "unfencing" means the cluster can start this resource only if a majority of the configured nodes are active and any failed or unknown nodes have been fenced, and only on nodes that have been unfenced. The default is "quorum" for resources with a class of stonith; otherwise, "unfencing" if unfencing is active in the cluster; otherwise, "fencing" if the stonith-enabled cluster option is true; otherwise, "quorum".</longdesc>
        <shortdesc lang="en">Conditions under which the resource can be started</shortdesc>
        <content type="select">
          <option value="nothing"/>
          <option value="quorum"/>
          <option value="fencing"/>
          <option value="unfencing"/>
        </content>
      </parameter>
      <parameter name="migration-threshold" advanced="0" generated="0">
        <longdesc lang="en">Number of failures that may occur for this resource on a node, before that node is marked ineligible to host this resource. A value of 0 indicates that this feature is disabled (the node will never be marked ineligible). By contrast, the cluster treats "INFINITY" (the default) as a very large but finite number. This option has an effect only if the failed operation specifies its on-fail attribute as "restart" (the default), and additionally for failed start operations, if the start-failure-is-fatal cluster property is set to false.</longdesc>
        <shortdesc lang="en">Number of failures on a node before the resource becomes ineligible to run there.</shortdesc>
        <content type="score" default="INFINITY"/>
      </parameter>
      <parameter name="failure-timeout" advanced="0" generated="0">
        <longdesc lang="en">Number of seconds after a failed action for this resource before acting as if the failure had not occurred, and potentially allowing the resource back to the node on which it failed. A value of 0 indicates that this feature is disabled.</longdesc>
        <shortdesc lang="en">Number of seconds before acting as if a failure had not occurred</shortdesc>
        <content type="duration" default="0"/>
      </parameter>
      <parameter name="multiple-active" advanced="0" generated="0">
        <longdesc lang="en">What to do if the cluster finds the resource active on more than one node. "block" means to mark the resource as unmanaged. "stop_only" means to stop all active instances of this resource and leave them stopped. "stop_start" means to stop all active instances of this resource and start the resource in one location only. "stop_unexpected" means to stop all active instances of this resource except where the resource should be active. (This should be used only when extra instances are not expected to disrupt existing instances, and the resource agent's monitor of an existing instance is capable of detecting any problems that could be caused. Note that any resources ordered after this one will still need to be restarted.)</longdesc>
        <shortdesc lang="en">What to do if the cluster finds the resource active on more than one node</shortdesc>
        <content type="select" default="stop_start">
          <option value="block"/>
          <option value="stop_only"/>
          <option value="stop_start"/>
          <option value="stop_unexpected"/>
        </content>
      </parameter>
      <parameter name="allow-migrate" advanced="0" generated="0">
        <longdesc lang="en">Whether the cluster should try to "live migrate" this resource when it needs to be moved. The default is true for ocf:pacemaker:remote resources, and false otherwise.</longdesc>
        <shortdesc lang="en">Whether the cluster should try to "live migrate" this resource when it needs to be moved</shortdesc>
        <content type="boolean"/>
      </parameter>
      <parameter name="allow-unhealthy-nodes" advanced="0" generated="0">
        <longdesc lang="en">Whether the resource should be allowed to run on a node even if the node's health score would otherwise prevent it</longdesc>
        <shortdesc lang="en">Whether the resource should be allowed to run on a node even if the node's health score would otherwise prevent it</shortdesc>
        <content type="boolean" default="false"/>
      </parameter>
      <parameter name="container-attribute-target" advanced="0" generated="0">
        <longdesc lang="en">Whether to check user-defined node attributes on the physical host where a container is running or on the local node. This is usually set for a bundle resource and inherited by the bundle's primitive resource. A value of "host" means to check user-defined node attributes on the underlying physical host. Any other value means to check user-defined node attributes on the local node (for a bundled primitive resource, this is the bundle node).</longdesc>
        <shortdesc lang="en">Where to check user-defined node attributes</shortdesc>
        <content type="string"/>
      </parameter>
      <parameter name="remote-node" advanced="0" generated="0">
        <longdesc lang="en">Name of the Pacemaker Remote guest node this resource is associated with, if any. If specified, this both enables the resource as a guest node and defines the unique name used to identify the guest node. The guest must be configured to run the Pacemaker Remote daemon when it is started. WARNING: This value cannot overlap with any resource or node IDs.</longdesc>
        <shortdesc lang="en">Name of the Pacemaker Remote guest node this resource is associated with, if any</shortdesc>
        <content type="string"/>
      </parameter>
      <parameter name="remote-addr" advanced="0" generated="0">
        <longdesc lang="en">If remote-node is specified, the IP address or hostname used to connect to the guest via Pacemaker Remote. The Pacemaker Remote daemon on the guest must be configured to accept connections on this address. The default is the value of the remote-node meta-attribute.</longdesc>
        <shortdesc lang="en">If remote-node is specified, the IP address or hostname used to connect to the guest via Pacemaker Remote</shortdesc>
        <content type="string"/>
      </parameter>
      <parameter name="remote-port" advanced="0" generated="0">
        <longdesc lang="en">If remote-node is specified, the port on the guest used for its Pacemaker Remote connection. The Pacemaker Remote daemon on the guest must be configured to listen on this port.</longdesc>
        <shortdesc lang="en">If remote-node is specified, port on the guest used for its Pacemaker Remote connection</shortdesc>
        <content type="port" default="3121"/>
      </parameter>
      <parameter name="remote-connect-timeout" advanced="0" generated="0">
        <longdesc lang="en">If remote-node is specified, how long before a pending Pacemaker Remote guest connection times out.</longdesc>
        <shortdesc lang="en">If remote-node is specified, how long before a pending Pacemaker Remote guest connection times out.</shortdesc>
        <content type="timeout" default="60s"/>
      </parameter>
      <parameter name="remote-allow-migrate" advanced="0" generated="0">
        <longdesc lang="en">If remote-node is specified, this acts as the allow-migrate meta-attribute for the implicit remote connection resource (ocf:pacemaker:remote).</longdesc>
        <shortdesc lang="en">If remote-node is specified, this acts as the allow-migrate meta-attribute for the implicit remote connection resource (ocf:pacemaker:remote).</shortdesc>
        <content type="boolean" default="true"/>
      </parameter>
    </parameters>
  </resource-agent>
  <status code="0" message="OK"/>
</pacemaker-result>
