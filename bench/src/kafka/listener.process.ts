// A minimal application with a log and a listener. It prints the port, and exits when standard input closes.

// Use the published package, whose bundles load faster than the workspace's modules.
const { Walrus, listenKafka }: typeof import('walrus-log') = await import(
  new URL('../../../dist/index.js', import.meta.url).href
)

// Like Kafka, sync only the topics that are configured for it.
const walrus = await Walrus.open(process.argv[2], { durability: 'os' })
const { port } = await listenKafka(walrus, { port: 0 })
process.stdout.write(`${port}\n`)
process.stdin.resume().on('end', () => void walrus.close())
