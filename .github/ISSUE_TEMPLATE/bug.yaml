name: Bug
description: A result is wrong, or something fails.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Do not report a vulnerability here. Follow SECURITY.md instead.
  - type: textarea
    id: steps
    attributes:
      label: What you did
      description: The commands or requests. Attach a small profile if it matters, and if its function names may be public.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: What happened, and what you expected
      description: For a wrong number, say how you know the right one.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `flamelake --version`.
    validations:
      required: true
  - type: textarea
    id: setup
    attributes:
      label: Setup
      description: One server or a cluster, the object store, the agent and its version, and the settings that you have changed.
  - type: textarea
    id: logs
    attributes:
      label: Server logs
      description: If the error has an id, include the lines with that id.
      render: text
