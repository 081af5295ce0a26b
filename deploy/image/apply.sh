#!/bin/sh
# Lays what the table `contents` says about an image under a root directory; needs to be root.
# usage: apply.sh tutorial|production|compose|operator BINARY ROOT
# The files that the table calls `generated` must be in the directory of BINARY.
set -eu
umask 022
image=$1 binary=$2 root=${3%/}
here=$(dirname "$0")
mkdir -p "$root/"
while read -r images kind owner mode path content; do
    case $images:$image in
    both:operator) continue ;;
    both:* | production:compose | "$image:$image") ;;
    *) continue ;;
    esac
    case $kind in
    dir) mkdir -p "$root$path" ;;
    file) rm -f "$root$path" && cp "$here/$content" "$root$path" ;;
    generated) rm -f "$root$path" && cp "$(dirname "$binary")/$content" "$root$path" ;;
    binary) cp "$binary" "$root$path" ;;
    link) ln -sfn "$content" "$root$path" ;;
    *) continue ;;
    esac
    chown -h "$owner" "$root$path"
    # After chown, which clears special bits.
    if [ "$kind" != link ]; then
        chmod "$mode" "$root$path"
    fi
done <"$here/contents"
