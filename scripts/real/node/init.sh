#!/bin/busybox sh
# The first process of the guest. It prepares what a node has, and lets the kubelet run the story.
# shellcheck shell=sh
set -e
export PATH=/usr/bin:/bin
busybox mkdir -p /proc /sys /tmp
busybox mount -t proc proc /proc
busybox mount -t sysfs sysfs /sys
busybox mount -t devtmpfs devtmpfs /dev
busybox mount -t cgroup2 cgroup2 /sys/fs/cgroup
busybox mount -t tracefs tracefs /sys/kernel/tracing
for module in /modules/*; do busybox insmod "$module"; done
busybox ip link set lo up
busybox hostname node-1
echo "127.0.0.1 localhost flamelake" > /etc/hosts

# Only the threads of the kernel stay in the root cgroup.
busybox mkdir -p /sys/fs/cgroup/system.slice/kubelet.service
echo $$ > /sys/fs/cgroup/system.slice/kubelet.service/cgroup.procs

until [ -e /dev/vport0p1 ]; do busybox sleep 1; done
kubelet > /dev/vport0p1 || echo "the kubelet has failed"
busybox poweroff -f
