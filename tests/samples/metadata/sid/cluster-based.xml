<resource-agent name="pacemaker-based" version="3.0.3">
  <version>
    1.1
  </version>
  <longdesc lang="en">
    Cluster options used by Pacemaker's Cluster Information Base manager
  </longdesc>
  <shortdesc lang="en">
    Cluster Information Base manager options
  </shortdesc>
  <parameters>
    <parameter name="enable-acl">
      <longdesc lang="en">
        Enable Access Control Lists (ACLs) for the CIB
      </longdesc>
      <shortdesc lang="en">
        Enable Access Control Lists (ACLs) for the CIB
      </shortdesc>
      <content type="boolean" default="false"/>
    </parameter>
    <parameter name="cluster-ipc-limit">
      <longdesc lang="en">
        Ignored
      </longdesc>
      <shortdesc lang="en">
        *** Deprecated ***
      </shortdesc>
      <content type="integer"/>
    </parameter>
  </parameters>
</resource-agent>
