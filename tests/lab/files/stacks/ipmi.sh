# Waits for this node's BMC, which the lab's keeper runs.
retry ipmitool -I lanplus -C 3 -H "$BMC" -U fencer -P "$BMC_PASSWORD" chassis power status
