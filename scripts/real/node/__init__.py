"""The node that the eBPF profiler samples (README.md)."""
