import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Peer, ServerPlan } from '../peer.js'
import { freePort } from '../run/child.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Durability, Workload } from '../workload.js'

export const VERSION = '4.4.0'
/** The broker's default heap in Kafka's start scripts. */
export const HEAP = ['-Xms1g', '-Xmx1g']
export const JVM = [
  '-server',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
  '-Djava.awt.headless=true',
]
/** The same heap size as in `kafka-producer-perf-test.sh`. The JVM's default, a quarter of the RAM, would inflate Kafka's memory figure. */
const CLIENT_MEBIBYTES = 512
const BUFFER_MEBIBYTES = 64
const FLUSH: Record<Durability, string> = {
  none: 'flush left to the system, as by default',
  each: 'flush.messages=1',
}
/** JIT warm-up time for both JVMs. On two cores, their compilers take most of the CPU time at first. */
const WARM_UP_SECONDS = 20
export const CLUSTER_ID = '5L6g3nShT-eMCtK--X86sw'

/** The client settings of the original Walrus benchmark (one client, linger 0, batches of 16 KiB) are slower. */
export const kafka: Peer = {
  name: 'kafka-tuned',
  title: 'Kafka, tuned',
  about:
    'One KRaft broker, with one Java client per producer: acks=all, linger 5 ms, batches of 256 KiB, or of 1 MiB if each batch is synced.',
  async setUp(tools) {
    const classPath = classPathOf(await prepareKafka(tools))
    return {
      version: VERSION,
      warmUpSeconds: WARM_UP_SECONDS,
      settings: ({ durability, depth }) =>
        `${FLUSH[durability]}, linger.ms=${depth === 1 ? 0 : 5}, batch.size=${durability === 'each' ? 1_048_576 : 262_144}, ` +
        `${BUFFER_MEBIBYTES} MiB of buffer each${depth === 1 ? ', one in flight' : ''}`,
      driver: (workload) => ({
        file: 'java',
        arguments: [`-Xmx${clientMebibytes(workload)}m`, ...JVM, '-cp', classPath, 'Driver'],
      }),
      server: (_workload, directory, port) => brokerPlan(classPath, directory, port),
    }
  },
}

/** The client's heap size, with room for each producer's buffer. */
export function clientMebibytes({ producers, durability }: Workload): number {
  // A 1 MiB batch slightly exceeds one heap region, so it occupies two.
  const room = durability === 'each' ? 2 : 1
  return CLIENT_MEBIBYTES + producers * BUFFER_MEBIBYTES * room
}

export const classPathOf = (folder: string): string => `${join(folder, 'lib')}/*:${join(folder, 'classes')}`

export function prepareKafka(tools: SetUpTools): Promise<string> {
  return tools.prepared('kafka', async (folder) => {
    const copy = ['-q', '-B', 'dependency:copy-dependencies', '-DoutputDirectory=lib', '-DincludeScope=runtime']
    await tools.run('mvn', copy, { cwd: folder })
    mkdirSync(join(folder, 'classes'))
    await tools.run('javac', ['-cp', 'lib/*', '-d', 'classes', 'Driver.java', 'ClusterDriver.java'], {
      cwd: folder,
    })
  })
}

function brokerPlan(classPath: string, directory: string, port: number): ServerPlan {
  const properties = join(directory, 'server.properties')
  return {
    command: { file: 'java', arguments: [...HEAP, ...JVM, '-cp', classPath, 'kafka.Kafka', properties] },
    async before() {
      writeFileSync(properties, brokerProperties(directory, port, await freePort()))
      await format(classPath, properties, join(directory, 'log'))
    },
  }
}

/** The files of a newly formatted log directory, by name. They are the same for every run, and Kafka's tool takes seconds to write them. */
let formatted: [name: string, bytes: Buffer][] | undefined

async function format(classPath: string, properties: string, directory: string): Promise<void> {
  if (formatted === undefined) {
    const words = ['-cp', classPath, 'kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', properties]
    await promisify(execFile)('java', words)
    formatted = readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => statSync(join(directory, name)).isFile())
      .map((name) => [name, readFileSync(join(directory, name))])
    return
  }
  for (const [name, bytes] of formatted) {
    mkdirSync(dirname(join(directory, name)), { recursive: true })
    writeFileSync(join(directory, name), bytes)
  }
}

function brokerProperties(directory: string, port: number, controllerPort: number): string {
  return Object.entries({
    'process.roles': 'broker,controller',
    'node.id': 1,
    'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
    listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    'advertised.listeners': `PLAINTEXT://127.0.0.1:${port}`,
    'controller.listener.names': 'CONTROLLER',
    'log.dirs': join(directory, 'log'),
    'num.partitions': 1,
    'offsets.topic.replication.factor': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'message.max.bytes': 4 * 2 ** 20,
  })
    .map(([name, value]) => `${name}=${value}\n`)
    .join('')
}
