name: Feature
description: Flamelake cannot do something that you need.
labels: [enhancement]
body:
  - type: textarea
    id: goal
    attributes:
      label: What you want to achieve
      description: Describe the task before the solution, and its size, such as the number of services or tenants.
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: What you do today
  - type: textarea
    id: proposal
    attributes:
      label: Your proposal
