# What profiler.offCpu adds to profiler.yaml.
extensions:
  offcpu: {threshold: {{ divf 1 .Values.profiler.offCpu.oneWaitIn | printf "%.9f" }}}
processors:
  # The profiler does not report which share of the waits it records. The period tells the server by how much to multiply their times.
  transform/off_cpu:
    error_mode: ignore
    profile_statements:
      - conditions: ['profile.sample_type.type == "off_cpu"']
        statements:
          - set(profile.period_type.type, "context_switches")
          - set(profile.period_type.unit, "count")
          - set(profile.period, {{ int .Values.profiler.offCpu.oneWaitIn }})
