<config file="/etc/drbd.conf">
    <common>
        <section name="net">
            <option name="protocol" value="C"/>
        </section>
        <section name="disk">
            <option name="fencing" value="resource-and-stonith"/>
        </section>
        <section name="handlers">
            <option name="fence-peer" value="/usr/lib/drbd/crm-fence-peer.sh"/>
            <option name="after-resync-target" value="/usr/lib/drbd/crm-unfence-peer.sh"/>
        </section>
    </common>
    <resource name="web" conf-file-line="/etc/drbd.conf:5">
        <host name="alpha">
            <volume vnr="0">
                <device minor="1">/dev/drbd1</device>
                <disk>/dev/vg/web</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7789">10.0.0.1</address>
        </host>
        <host name="bravo">
            <volume vnr="0">
                <device minor="1">/dev/drbd1</device>
                <disk>/dev/vg/web</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7789">10.0.0.2</address>
        </host>
        <section name="net">
            <option name="allow-two-primaries" value="yes"/>
            <option name="after-sb-0pri" value="discard-zero-changes"/>
        </section>
    </resource>
    <resource name="db" conf-file-line="/etc/drbd.conf:10">
        <host name="alpha">
            <volume vnr="0">
                <device minor="2">/dev/drbd2</device>
                <disk>/dev/vg/db</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7790">10.0.0.1</address>
        </host>
        <host name="bravo">
            <volume vnr="0">
                <device minor="2">/dev/drbd2</device>
                <disk>/dev/vg/db</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7790">10.0.0.2</address>
        </host>
    </resource>
</config>
