# shellcheck shell=bash
# Builds the images for the other scripts.
use_podman
python=$(awk '/^FROM/ { print $2 }' "$WORK/archive/Containerfile")
podman import -q --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' --change 'ENV PIP_NO_INDEX=1' \
  --change 'ENV PIP_FIND_LINKS=/wheels' "$IMAGES/base.tar" "$python" >/dev/null
podman build --pull-never --network=none -t coflux-node "$WORK/archive" >build.log
tar -C /usr/bin -c catatonit | podman import -q --change 'ENTRYPOINT ["/catatonit", "-P"]' - pause >/dev/null
for image in coflux-node pause; do podman save -q -o "$WORK/images/$image.tar" "localhost/$image"; done
