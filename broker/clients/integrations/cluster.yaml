meta: {name: test, environment: test, region: test}
spec:
  bootstrapAddrs: ["$BROKER"]
