// `walrus serve`: runs a node of a cluster until it is stopped by a signal.

import { closeSync, openSync } from 'node:fs'
import { nameOf } from '@walrus-log/cluster/internal/net/addresses.js'
import type { Address } from '@walrus-log/cluster/internal/net/link.js'
import { type LineOf, type LogFormat, type LogLevel, linesOf } from '@walrus-log/cluster/internal/node/node-log.js'
import { NODE_DEFAULTS, NODE_ID_MAX, THREADS_MAX, ZONE } from '@walrus-log/cluster/internal/node/options.js'
import { nodeSecretOf } from '@walrus-log/cluster/internal/security/credentials.js'
import { FILE_MODE, PARTITIONS_MAX, WalrusError } from '@walrus-log/core'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK, exitCodeOf } from '../exit-code.js'
import { flagOf } from '../options/credential-options.js'
import { countFrom, parseAddress, repeatable } from '../options/option-values.js'
import { LineLog } from '../output/line-log.js'

interface ServeOptions {
  nodeId: number
  dataDir: string
  raftPort: number
  raftHost: string
  raftAdvertiseHost?: string
  clientPort: number
  clientHost: string
  clientAdvertise?: Address
  httpPort?: number
  kafkaPort?: number
  kafkaAdvertise?: Address
  kafkaAutoCreate?: boolean
  kafkaPartitions?: number
  kafkaOffsetsRetentionMs?: number
  join?: Address
  initialPeer: Address[]
  logFile?: string
  logFormat: LogFormat
  leaseEntries: number
  checkMs: number
  threads: number
  raftThreadPort: number
  clientThreadPort: number
  zone?: string
  store?: string
  secretFile?: string
  allowPlain?: boolean
  insecure?: boolean
  tlsName?: string[]
  tlsCert?: string
  tlsKey?: string
  tlsClientCa?: string
}

const port = countFrom(0, 65_535)

function parseZone(text: string): string {
  if (!ZONE.pattern.test(text)) throw new InvalidArgumentError(`Expected ${ZONE.description}.`)
  return text
}

export function addServe(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('serve')
    .description('run a node of a cluster; without --join, a node with an empty directory creates one')
    .addOption(
      new Option('--node-id <id>', 'id of the node, unique in its cluster')
        .argParser(countFrom(1, NODE_ID_MAX))
        .default(NODE_DEFAULTS.nodeId),
    )
    .option('--data-dir <directory>', 'directory in which the node creates its own folder', NODE_DEFAULTS.dataDir)
    .addOption(
      new Option('--raft-port <port>', 'port for other nodes; 0 picks a free one')
        .argParser(port)
        .default(NODE_DEFAULTS.raftPort),
    )
    .option('--raft-host <host>', 'address to listen on for other nodes', NODE_DEFAULTS.raftHost)
    .option('--raft-advertise-host <host>', 'host at which other nodes reach this one, if different')
    .addOption(
      new Option('--client-port <port>', 'port for clients; 0 picks a free one')
        .argParser(port)
        .default(NODE_DEFAULTS.clientPort),
    )
    .option('--client-host <host>', 'address to listen on for clients', NODE_DEFAULTS.clientHost)
    .addOption(
      new Option('--client-advertise <host:port>', 'address at which clients reach this node, if different').argParser(
        parseAddress,
      ),
    )
    .addOption(
      new Option('--http-port <port>', 'port for GET /health, /ready and /metrics; 0 picks a free one').argParser(port),
    )
    .addOption(new Option('--kafka-port <port>', "port for Kafka's clients; 0 picks a free one").argParser(port))
    .addOption(
      new Option(
        '--kafka-advertise <host:port>',
        "address at which Kafka's clients reach this node, if different",
      ).argParser(parseAddress),
    )
    .option('--kafka-auto-create', "let Kafka's clients create a topic by using it (the default)")
    .option('--no-kafka-auto-create', "do not let Kafka's clients create topics implicitly")
    .option(
      '--kafka-partitions <count>',
      'default number of partitions for topics that Kafka clients create (default: 1)',
      countFrom(1, PARTITIONS_MAX),
    )
    .option(
      '--kafka-offsets-retention-ms <ms>',
      'delete a Kafka group and its offsets after this long without members and commits (default: never)',
      countFrom(1000, Number.MAX_SAFE_INTEGER),
    )
    .addOption(
      new Option('--join <host:port>', 'Raft address of any member of the cluster to join').argParser(parseAddress),
    )
    .addOption(
      new Option('--initial-peer <host:port>', 'Raft address of a possible member; repeatable')
        .argParser((text, peers: Address[]) => [...peers, parseAddress(text)])
        .default([], 'none'),
    )
    .addOption(
      new Option('--threads <count>', 'maximum number of threads that serve partitions; extra threads start under load')
        .argParser(countFrom(1, THREADS_MAX))
        .default(NODE_DEFAULTS.threads, 'the number of cores, at most 8'),
    )
    .addOption(
      new Option('--raft-thread-port <port>', "first of the extra threads' ports for nodes; 0 picks free ones")
        .argParser(port)
        .default(NODE_DEFAULTS.raftThreadPort),
    )
    .addOption(
      new Option('--client-thread-port <port>', "first of the extra threads' ports for clients; 0 picks free ones")
        .argParser(port)
        .default(NODE_DEFAULTS.clientThreadPort),
    )
    .option(
      '--zone <name>',
      "the node's failure domain; a partition's replicas are placed in different zones",
      parseZone,
    )
    .option('--store <url>', 'keep sealed segments in an object store, s3://bucket/prefix; the same on all nodes')
    .option(
      '--secret-file <path>',
      "the cluster's secret: requires TLS, and tokens from clients (env: WALRUS_SECRET_FILE, WALRUS_SECRET)",
    )
    .option('--allow-plain', "also accept nodes and clients without TLS, until 'walrus cluster secure'")
    .option('--insecure', 'listen beyond loopback without a secret, or with --allow-plain; everyone has all rights')
    .option('--tls-name <host>', "an additional name for the node's certificate; repeatable", repeatable)
    .option('--tls-cert <path>', 'your own certificate, for clients that verify a host name (PEM)')
    .option('--tls-key <path>', 'its private key (PEM)')
    .option('--tls-client-ca <path>', "CA of client certificates; a certificate's CN names its rights (PEM)")
    .option('--log-file <path>', 'write the log to this file instead of standard error')
    .addOption(new Option('--log-format <format>', 'format of the log lines').choices(['text', 'json']).default('text'))
    .addOption(
      new Option('--lease-entries <count>', 'hand a lease to the next replica after this many entries')
        .env('WALRUS_MAX_SEGMENT_ENTRIES')
        .argParser(countFrom(1, Number.MAX_SAFE_INTEGER))
        .default(NODE_DEFAULTS.leaseEntries),
    )
    .addOption(
      new Option('--check-ms <ms>', 'interval between checks of --lease-entries')
        .env('WALRUS_MONITOR_CHECK_MS')
        .argParser(countFrom(1, 3_600_000))
        .default(NODE_DEFAULTS.checkMs),
    )
    .action((options: ServeOptions) => action(() => serve(options, context)))
}

async function serve(options: ServeOptions, context: CommandContext): Promise<number> {
  const { logFile, logFormat, nodeId } = options
  const lineOf = linesOf(logFormat, nodeId)
  const lostOf = (count: number): string => lineOf('warn', `${count} lines of this log could not be written`)
  const standard = LineLog.ofStandardError(lostOf)
  const file = logFile === undefined ? undefined : openLogFile(logFile)
  const log =
    file === undefined
      ? standard
      : new LineLog(file, lostOf, ({ message }) => {
          standard.line(lineOf('error', `${logFile} cannot be written, and the node continues without it: ${message}`))
        })
  try {
    return await run(options, context, lineOf, (line) => log.line(line))
  } catch (error) {
    if (logFormat === 'text') throw error
    standard.line(lineOf('error', (error as Error).message))
    return exitCodeOf(error)
  } finally {
    await log.end()
    await standard.end()
    if (file !== undefined) closeSync(file)
  }
}

function openLogFile(name: string): number {
  try {
    return openSync(name, 'a', FILE_MODE)
  } catch (cause) {
    const message = `the log file cannot be written (${(cause as Error).message}); name another one with --log-file`
    throw new WalrusError('INVALID_ARGUMENT', message, { cause, field: 'logFile' })
  }
}

async function run(
  options: ServeOptions,
  context: CommandContext,
  lineOf: LineOf,
  write: (line: string) => void,
): Promise<number> {
  const log = (message: string, level: LogLevel = 'info', event?: string): void => write(lineOf(level, message, event))
  const signal = context.interruptible('server')
  const { join, initialPeer } = options
  // Imported here, so that the other subcommands do not load the node's code.
  const { runNode } = await import('@walrus-log/cluster/internal/node/run-node.js')
  const settings = {
    ...options,
    ...nodeSecretOf(options, context.env, flagOf),
    tlsNames: options.tlsName,
    join: join ? [join] : [],
    initialPeers: initialPeer,
  }
  const node = await runNode(settings, log, signal).catch((error) => {
    if (!signal.aborted) throw error
  })
  if (node === undefined) {
    log('stopped before the node was ready')
    return EXIT_OK
  }
  const { client, raft, kafka } = node.addresses
  const ofKafka = kafka === undefined ? '' : `, Kafka at ${nameOf(kafka)}`
  const ready = `node ${options.nodeId} is ready: clients at ${nameOf(client)}, nodes at ${nameOf(raft)}${ofKafka}`
  context.stdout.line(options.logFormat === 'json' ? lineOf('info', ready, 'ready') : ready)
  const stopped = new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
  try {
    if (!signal.aborted) await Promise.race([stopped, node.excluded])
    log('stopping: handing over leases, answering what was accepted')
  } finally {
    await node.close()
  }
  return EXIT_OK
}
