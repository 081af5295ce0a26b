#!/bin/sh
# Stands in for the entry points of other images. As in the official one, a command finds /conf/zoo.cfg and can edit it.
case "${1##*/}" in
oxkeeper | start-zookeeper) ;;
*) oxkeeper start --write-config ;;
esac
exec "$@"
