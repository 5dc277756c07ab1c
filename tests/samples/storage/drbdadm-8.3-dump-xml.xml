<config file="/etc/drbd.conf">
    <common protocol="C">
        <section name="disk">
            <option name="fencing" value="resource-and-stonith"/>
        </section>
        <section name="syncer">
            <option name="rate" value="40M"/>
        </section>
        <section name="handlers">
            <option name="fence-peer" value="/usr/lib/drbd/crm-fence-peer.sh"/>
            <option name="after-resync-target" value="/usr/lib/drbd/crm-unfence-peer.sh"/>
        </section>
    </common>
    <resource name="web">
        <host name="alpha">
            <device minor="1">/dev/drbd1</device>
            <disk>/dev/vg/web</disk>
            <address family="ipv4" port="7789">10.0.0.1</address>
            <meta-disk>internal</meta-disk>
        </host>
        <host name="bravo">
            <device minor="1">/dev/drbd1</device>
            <disk>/dev/vg/web</disk>
            <address family="ipv4" port="7789">10.0.0.2</address>
            <meta-disk>internal</meta-disk>
        </host>
        <section name="net">
            <option name="allow-two-primaries"/>
            <option name="after-sb-0pri" value="discard-zero-changes"/>
        </section>
    </resource>
    <resource name="db">
        <host name="alpha">
            <device minor="2">/dev/drbd2</device>
            <disk>/dev/vg/db</disk>
            <address family="ipv4" port="7790">10.0.0.1</address>
            <meta-disk>internal</meta-disk>
        </host>
        <host name="bravo">
            <device minor="2">/dev/drbd2</device>
            <disk>/dev/vg/db</disk>
            <address family="ipv4" port="7790">10.0.0.2</address>
            <meta-disk>internal</meta-disk>
        </host>
    </resource>
</config>
