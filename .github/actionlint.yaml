self-hosted-runner:
  labels: [long-run]
