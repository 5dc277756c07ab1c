<config file="/etc/drbd.conf">
    <common>
        <section name="net">
            <option name="protocol" value="C"/>
        </section>
    </common>
    <resource name="web" conf-file-line="/etc/drbd.conf:3">
        <host name="alpha">
            <volume vnr="0">
                <device minor="1"></device>
                <disk>/dev/vg/web</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7789">10.0.0.1</address>
        </host>
        <host name="bravo">
            <volume vnr="0">
                <device minor="1"></device>
                <disk>/dev/vg/web</disk>
                <meta-disk>internal</meta-disk>
            </volume>
            <address family="ipv4" port="7789">10.0.0.2</address>
        </host>
        <connection>
            <host name="alpha"><address family="ipv4" port="7789">10.0.0.1</address></host>
            <host name="bravo"><address family="ipv4" port="7789">10.0.0.2</address></host>
        </connection>
        <section name="net">
            <option name="allow-two-primaries" value="yes"/>
            <option name="fencing" value="resource-and-stonith"/>
        </section>
    </resource>
</config>
