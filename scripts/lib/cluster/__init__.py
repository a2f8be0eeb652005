"""Runs a cluster of real processes on loopback, for experiments, failure drills and benchmarks. All Python scripts start their clusters through
`Cluster`."""
from cluster.cluster import ROLES, Cluster
from cluster.processes import TOOLS, Processes

__all__ = ["ROLES", "TOOLS", "Cluster", "Processes"]
