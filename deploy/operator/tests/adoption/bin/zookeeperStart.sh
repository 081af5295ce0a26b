#!/bin/bash
# Keeps its files where Pravega's image does. Unlike there, all members are listed from the start.
set -e
. /conf/env.sh
if [ -d /data/conf ]; then
  # At a restart, Pravega's image requires the first dynamic file, and keeps only the last line of
  # zoo.cfg, which names the current one.
  test -f /data/zoo.cfg.dynamic
  current=$(tail -n 1 /data/conf/zoo.cfg)
  { head -n -1 /conf/zoo.cfg; echo "$current"; } > /data/conf/zoo.cfg
else
  echo $((${HOSTNAME##*-} + 1)) > /data/myid
  for id in 1 2 3; do
    echo "server.$id=zk-$((id - 1)).$DOMAIN:$QUORUM_PORT:$LEADER_PORT:participant;$CLIENT_PORT"
  done > /data/zoo.cfg.dynamic
  mkdir /data/conf
  cp /conf/zoo.cfg /data/conf
fi
exec run-apache 3.7.1 /data/conf
