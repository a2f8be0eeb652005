"""A cluster of real processes on loopback, to try things out, to break and to measure. `Cluster` is the only thing that starts one from Python."""
from cluster.cluster import ROLES, Cluster
from cluster.processes import TOOLS, Processes

__all__ = ["ROLES", "TOOLS", "Cluster", "Processes"]
