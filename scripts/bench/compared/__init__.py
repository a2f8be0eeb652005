"""The scenarios of bench-compare.py, one in each module. `setups` has what they share."""
