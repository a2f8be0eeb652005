overrides:
  # Refuses most queries of its own profiles.
  limited:
    max_query_length: 6h
    max_query_samples: 20
    max_flamegraph_nodes_default: 3
    max_flamegraph_nodes_max: 10
    max_flamegraph_nodes_on_select_merge_profile: true
  # Cuts ranges that begin in 1970, but keeps all generated profiles.
  long-memory:
    max_query_lookback: 14600d
  # All generated profiles are too old for it.
  short-memory:
    max_query_lookback: 1h
