# Builds the programs and translations of the profile `enterprise`, in an empty directory.
# Arguments: the layer to fill, then the names of libvirt's daemons.
#
# Debian does not package the modular daemons. Only their own few files are compiled, from the source
# package of the installed libvirt. The library and the drivers remain Debian's binaries.
set -euo pipefail
layer=$1
shift
mkdir -p lists/partial sources "$layer/usr/sbin" "$layer/usr/lib/locale"

apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)' \
  'Created-By: Packages' 'Origin: Debian' | sort -u >sources/debian.list
own_sources=(-o "Dir::Etc::SourceParts=$PWD/sources" -o Dir::Etc::SourceList=/dev/null
  -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD")
apt-get "${own_sources[@]}" update
apt-get "${own_sources[@]}" source --download-only \
  "libvirt=$(dpkg-query -W -f '${source:Version}' libvirt0)"
dpkg-source -x libvirt_*.dsc source

# A container's dpkg often leaves the translations out.
localedef -i de_DE -f UTF-8 "$layer/usr/lib/locale/de_DE.utf8"
apt-get download libvirt-l10n libc-l10n coreutils sudo bash tar
for package in ./*.deb; do
  dpkg-deb --fsys-tarfile "$package" | tar -x -C "$layer" ./usr/share/locale/de
done

meson setup build source --prefix=/usr --sysconfdir=/etc --localstatedir=/var -Drunstatedir=/run \
  --buildtype=plain --auto-features=disabled -Dinit_script=none -Dqemu_user=root -Dqemu_group=root \
  -D{driver_{remote,libvirtd,qemu,network,secrets},storage_dir,polkit,yajl,udev,pciaccess}=enabled
cd build
ninja -t targets all | cut -d: -f1 >targets
grep -E '^src/(rpc|access|remote|admin)/[a-z_]*\.h$' targets | xargs ninja
read -ra libraries < <(pkg-config --libs gio-2.0 libtirpc gnutls libxml-2.0)
for daemon; do
  mapfile -t objects < <(grep -E "^src/($daemon|admin/libvirt_admin_driver\.a)\.p/.*\.o$" targets)
  ninja "${objects[@]}"
  gcc -o "$layer/usr/sbin/$daemon" "${objects[@]}" -rdynamic \
    -l:libvirt{,-qemu,-lxc}.so.0 "${libraries[@]}"
done
