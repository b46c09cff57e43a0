// Runs an exactly-once stage of each Kafka client, while the stage and the servers are killed. A stage copies the topic `in` to `out`, and
// writes 'aborted' instead in the transactions that it aborts. A stage that exits is started again, as a supervisor would do.

import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { launchWalrus, serveWords } from '../../test/support/launch-node.js'
import { EXIT_INTERRUPTED } from '../child.mjs'
import { readOptions, refuse } from '../options.mjs'
import { prepare } from '../prepare.mjs'
import { CHEAP_JVM, franzGoStage, java, kcat, python, SOURCES } from './kafka-clients.mjs'
import { startProxy } from './kafka-proxy.mjs'

/** @typedef {import('./kafka-clients.mjs').Command} Command */
/** @typedef {import('node:child_process').ChildProcess} ChildProcess */
/** @typedef {{ words: (string | number)[] }} WalrusCommand */

/** Input `n` has the key `n % KEYS`. These keys reach all partitions. */
const KEYS = 20
const PARTITIONS = 3
const INPUTS_PER_FEED = 200
/** The time allowed for each step. It only guards against hangs. */
const STEP_MS_MAX = 180_000
/** Keeps a stage from spinning if it exits while the servers are down. */
const RESTART_DELAY_MS = 1000
const SCRIPT_CLIENT_ID = 'script'

// The two lengths have no common divisor, so twelve kills cover every combination.
const VICTIMS = /** @type {const} */ (['everything', 'a server', 'the stage'])
const POINTS = /** @type {const} */ (['before a commit', 'during a commit', 'after a commit', 'after a Produce'])

/** @param {string} mainClass @param {string} project @returns {(brokers: string, directory: string) => Command} */
const jvmStage = (mainClass, project) => (brokers, directory) =>
  java(mainClass, [brokers, path.join(directory, 'state')], {
    project,
    // A killed JVM leaves its temporary files behind.
    jvm: [...CHEAP_JVM, `-Djava.io.tmpdir=${directory}`],
  })

/** @type {Record<string, (brokers: string, directory: string) => Command>} */
const STAGES = {
  kafkajs: (brokers) => ({ file: process.execPath, args: [path.join(SOURCES, 'kafkajs-stage.mjs'), brokers] }),
  librdkafka: (brokers) => python([path.join(SOURCES, 'python/stage.py'), brokers]),
  'franz-go': (brokers) => franzGoStage([brokers]),
  java: jvmStage('JavaStage', 'java'),
  spring: jvmStage('SpringStage', 'spring'),
  streams: jvmStage('StreamsStage', 'java'),
  flink: jvmStage('FlinkStage', 'flink'),
}

/** Inherited WALRUS_ variables could point to other logs and clusters. */
const ENV = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('WALRUS_')))

/** @param {(string | number)[]} words @returns {WalrusCommand} */
const walrus = (...words) => ({ words })

/** @type {Set<ChildProcess>} */
const children = new Set()

/** @param {(ChildProcess | undefined)[]} victims */
async function kill(victims) {
  const running = [...children].filter((child) => victims.includes(child))
  for (const child of running) child.kill('SIGKILL')
  await Promise.all(running.map((child) => once(child, 'exit')))
}

/** @template Value @param {string} what @param {Promise<Value>} promise */
function step(what, promise) {
  const timeout = sleep(STEP_MS_MAX, undefined, { ref: false })
  return Promise.race([promise, timeout.then(() => Promise.reject(new Error(`timed out waiting for ${what}`)))])
}

/** One client's run, with its own servers. */
class Run {
  /** @type {{ proxyPort: number, kafkaPort: number, clientPort: number, raftPort: number, child?: ChildProcess }[]} */
  servers = []
  /** @type {ChildProcess | undefined} */
  stage
  /** @type {{ point: (typeof POINTS)[number], fire(server: number): void } | undefined} The next kill. */
  trap
  events = new EventEmitter()
  counts = { kills: 0, inputs: 0, commits: 0, aborts: 0, exits: 0 }
  /** The versions of EndTxn, and the producer ids and epochs, of the transactions that have ended. */
  versions = new Set()
  epochs = new Set()
  commitMs = 0
  isOver = false

  /** @param {string} name @param {number} nodes */
  constructor(name, nodes) {
    this.name = name
    this.nodes = nodes
    this.directory = fs.mkdtempSync(path.join(os.tmpdir(), `walrus-${name}-`))
  }

  get brokers() {
    return this.servers.map(({ proxyPort }) => `127.0.0.1:${proxyPort}`).join(',')
  }

  /** @param {string} line */
  note(line) {
    fs.appendFileSync(path.join(this.directory, 'script.log'), `${new Date().toISOString()} ${line}\n`)
  }

  /** @param {string} logName @param {Command | WalrusCommand} command */
  spawn(logName, command) {
    if (this.isOver) throw new Error('the run is over')
    const log = fs.openSync(path.join(this.directory, `${logName}.log`), 'a')
    /** @type {import('node:child_process').SpawnOptions} */
    const options = { cwd: this.directory, env: ENV, stdio: ['pipe', 'pipe', log] }
    const child =
      'words' in command
        ? launchWalrus(command.words, options)
        : spawn(command.file, command.args, { ...options, env: { ...ENV, ...command.env } })
    fs.closeSync(log)
    children.add(child)
    child.on('exit', () => children.delete(child))
    return /** @type {import('node:child_process').ChildProcessWithoutNullStreams} */ (child)
  }

  /** Runs a command to its end, and resolves to its output. @param {string} what @param {Command | WalrusCommand} command */
  async call(what, command, input = '') {
    const child = this.spawn('script', command)
    child.stdin.on('error', () => {}).end(input)
    const [output, [code]] = await step(what, Promise.all([text(child.stdout), once(child, 'exit')]))
    if (code !== 0) throw new Error(`${what} ended with ${code}`)
    return output
  }

  /** @param {string} what @param {string[]} args */
  kcat(what, args, input = '') {
    return this.call(what, kcat(['-b', this.brokers, '-E', '-X', `client.id=${SCRIPT_CLIENT_ID}`, ...args]), input)
  }

  /** @param {number} index */
  async startServer(index) {
    const server = this.servers[index]
    if (server.child !== undefined && children.has(server.child)) return
    const advertised = `127.0.0.1:${server.proxyPort}`
    const { clientPort, raftPort } = server
    const joinPort = index === 0 ? undefined : this.servers[0].raftPort
    const command =
      this.nodes === 0
        ? walrus(
            'kafka',
            '--dir',
            'data',
            '--port',
            server.kafkaPort,
            '--advertise',
            advertised,
            '--partitions',
            PARTITIONS,
          )
        : walrus(
            ...serveWords({ id: index + 1, dataDir: 'data', clientPort, raftPort, joinPort }, ['--threads', 1]),
            ...['--kafka-port', server.kafkaPort, '--kafka-advertise', advertised, '--kafka-partitions', PARTITIONS],
          )
    const child = this.spawn(`server-${index + 1}`, command)
    server.child = child
    child.on('exit', (code) => child.killed || this.events.emit('failed', `server ${index + 1} ended with ${code}`))
    await step(`server ${index + 1} to start`, once(child.stdout, 'data'))
    // The proxy lives as long as its server, because clients treat a refused connection differently from one that closes at once.
    const proxy = startProxy(server.proxyPort, server.kafkaPort, this.observerOf(index))
    child.on('exit', () => proxy.close())
  }

  async startServers() {
    await Promise.all(this.servers.map((_, index) => this.startServer(index)))
    if (this.nodes === 0) return
    const addresses = this.servers.map(({ clientPort }) => `127.0.0.1:${clientPort}`).join(',')
    await this.call('the replicas', walrus('cluster', 'status', '--cluster', addresses, '--wait', STEP_MS_MAX / 1000))
  }

  /** @param {Command} command */
  startStage(command) {
    const child = this.spawn('stage', command)
    this.stage = child
    child.stdout.on('data', (chunk) => fs.appendFileSync(path.join(this.directory, 'stage.log'), chunk))
    child.on('exit', async (code) => {
      if (!child.killed) {
        this.note(`exit ${++this.counts.exits} of the stage, with ${code}`)
        await sleep(RESTART_DELAY_MS)
      }
      if (!this.isOver) this.startStage(command)
    })
  }

  /** Fires the trap if it is set for this point. @param {(typeof POINTS)[number]} point @param {number} server */
  reach(point, server, delayMs = 0) {
    const { trap } = this
    if (trap?.point !== point) return false
    this.trap = undefined
    if (delayMs === 0) trap.fire(server)
    else setTimeout(trap.fire, delayMs, server)
    return true
  }

  /** @param {number} server @returns {import('./kafka-proxy.mjs').Observer} */
  observerOf(server) {
    return {
      onRequest: ({ api }) => {
        if (api !== 'commit') return true
        // The steps inside a commit cannot be seen from here, so pick a moment within the duration of the last one.
        this.reach('during a commit', server, Math.random() * this.commitMs)
        return !this.reach('before a commit', server)
      },
      onResponse: ({ api, clientId, version, producer, sentMs }, errorCode) => {
        if (api === 'Produce') return clientId === SCRIPT_CLIENT_ID || !this.reach('after a Produce', server)
        this.note(`${api} by ${producer} at server ${server + 1}: error code ${errorCode}`)
        if (errorCode !== 0) return true
        if (api === 'commit' && this.reach('after a commit', server)) return false
        this.counts[`${api}s`]++
        this.versions.add(version)
        this.epochs.add(producer)
        if (api === 'commit') this.commitMs = performance.now() - sentMs
        this.events.emit(api)
        return true
      },
    }
  }

  async feed() {
    const inputs = Array.from({ length: INPUTS_PER_FEED }, () => this.counts.inputs++)
    const lines = inputs.map((input) => `${input % KEYS}:${input}\n`).join('')
    await this.kcat('the input', ['-P', '-t', 'in', '-K:', '-X', 'enable.idempotence=true'], lines)
  }

  async readOutput() {
    const lines = await this.kcat('the output', ['-C', '-t', 'out', '-e', '-q', '-X', 'fetch.wait.max.ms=10'])
    return lines.split('\n').slice(0, -1)
  }

  /** @param {(typeof VICTIMS)[number]} victim @param {(typeof POINTS)[number]} point */
  async killAt(victim, point) {
    /** @type {Promise<void>} */
    const killed = new Promise((resolve) => {
      const fire = (/** @type {number} */ server) => {
        this.note(`kill ${++this.counts.kills}: ${victim}, ${point} at server ${server + 1}`)
        const all = this.servers.map(({ child }) => child)
        resolve(
          kill({ 'the stage': [this.stage], 'a server': [all[server]], everything: [this.stage, ...all] }[victim]),
        )
      }
      this.trap = { point, fire }
    })
    // A single node stays down until the others have taken over.
    const restarted = killed.then(() => (victim === 'a server' && this.nodes > 0 ? undefined : this.startServers()))
    await Promise.all([step(`the point ${point}`, restarted), this.feed()])
  }

  /** Resolves to the output. @param {number} kills */
  async run(kills) {
    for (let index = 0; index < Math.max(this.nodes, 1); index++) {
      const [proxyPort, kafkaPort, clientPort, raftPort] = await Promise.all([1, 2, 3, 4].map(reservePort))
      this.servers.push({ proxyPort, kafkaPort, clientPort, raftPort })
    }
    const command = STAGES[this.name](this.brokers, this.directory)
    for (const index of this.servers.keys()) await this.startServer(index)
    for (const topic of ['in', 'out'])
      await this.kcat(`the topic ${topic}`, ['-L', '-t', topic, '-m', '60', '-X', 'allow.auto.create.topics=true'])
    this.startStage(command)
    for (let index = 0; ; index++) {
      await Promise.all([step(`a commit after ${index} kills`, once(this.events, 'commit')), this.feed()])
      await this.startServers()
      if (index === kills) break
      await this.killAt(VICTIMS[index % VICTIMS.length], POINTS[index % POINTS.length])
    }
    // These inputs follow all others in every partition, so any duplicate is in the output before them.
    const lastFrom = this.counts.inputs
    await this.feed()
    for (const endMs = Date.now() + STEP_MS_MAX; ; await sleep(500)) {
      const output = await this.readOutput()
      const last = new Set(output.map((value) => Number.parseInt(value, 10)).filter((input) => input >= lastFrom))
      if (last.size === INPUTS_PER_FEED || Date.now() > endMs) return output
    }
  }

  /** Counts the faults in the output. A record is `wrong` if it was aborted, or if Streams has miscounted. @param {string[]} output */
  faultsOf(output) {
    const faults = { duplicates: 0, lost: this.counts.inputs, reordered: 0, wrong: 0 }
    const seen = new Set()
    const lastByKey = new Map()
    for (const value of output) {
      const input = Number.parseInt(value, 10)
      const expected = this.name === 'streams' ? `${input} ${Math.floor(input / KEYS) + 1}` : `${input}`
      if (value !== expected) faults.wrong++
      if (Number.isNaN(input)) continue
      if (seen.has(input)) faults.duplicates++
      else if (input < lastByKey.get(input % KEYS)) faults.reordered++
      seen.add(input)
      lastByKey.set(input % KEYS, input)
    }
    return { ...faults, lost: faults.lost - seen.size }
  }

  /** Prints one line, and resolves to whether the run has passed. @param {number} kills */
  async report(kills) {
    let verdict
    let hasPassed = false
    const listed = (/** @type {object} */ counts) => Object.entries(counts).map(([name, count]) => `${count} ${name}`)
    try {
      const failed = once(this.events, 'failed').then(([reason]) => Promise.reject(new Error(reason)))
      const faults = this.faultsOf(await Promise.race([this.run(kills), failed]))
      hasPassed = Object.values(faults).every((count) => count === 0)
      verdict = `${listed(faults).join(', ')}; EndTxn v${[...this.versions]}, ${this.epochs.size} epochs`
    } catch (error) {
      verdict = error instanceof Error ? error.message : error
    }
    this.isOver = true
    await kill([...children])
    if (hasPassed && !values.keep) fs.rmSync(this.directory, { recursive: true, force: true })
    else verdict += `; the logs are in ${this.directory}`
    console.log(`${this.name.padEnd(10)} ${hasPassed ? 'ok' : 'FAILED'}: ${listed(this.counts).join(', ')}; ${verdict}`)
    return hasPassed
  }
}

const { values } = readOptions(
  'Runs an exactly-once stage of each Kafka client, and kills the stage and the servers.',
  {
    only: {
      type: 'string',
      default: '',
      help: `run only these, separated by commas: ${Object.keys(STAGES).join(', ')}`,
    },
    nodes: { type: 'number', default: '0', help: 'number of cluster nodes, at least 3; 0 for an embedded log' },
    kills: { type: 'number', default: '12', help: 'kills per client' },
    keep: { type: 'boolean', help: 'keep the data and logs of runs that pass, too' },
  },
)
const names = values.only === '' ? Object.keys(STAGES) : values.only.split(',')
for (const name of names) if (!Object.hasOwn(STAGES, name)) refuse(`there is no client '${name}'; --help lists them`)
const nodes = Number(values.nodes)
if (nodes === 1 || nodes === 2) refuse('--nodes must be 0, or at least 3 so that a node can be lost')

await prepare()
process.on('exit', () => void kill([...children]))
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(EXIT_INTERRUPTED))
let failures = 0
for (const name of names) if (!(await new Run(name, nodes).report(Number(values.kills)))) failures++
process.exit(failures === 0 ? 0 : 1)
