// Runs the files of the pipeline example under load, through faults or an upgrade, and then compares its database and its totals with what
// it has acknowledged.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { serveWords } from '../support/launch-node.js'
import { Deployment } from './deployment.js'
import { command, Member, until, untilReady, WAIT_MS_MAX } from './member.js'

/** @typedef {'plain' | 'shared' | 'cluster'} Kind */
/** @typedef {typeof FAULTS[number]} Fault */
/** @typedef {['main.js' | 'web.js', 'earlier' | 'present']} Replacement a process of the application, and the build of its successor */
/**
 * @typedef {object} PipelineOptions
 * @property {Kind} kind
 * @property {string} directory for the program and its output. Its folder `disk` gets the data, and must be a small file system for `'full disk'`
 * @property {() => number} random
 * @property {(line: string) => void} log
 * @property {string | undefined} [build] the root of another build of the package
 */

export const FAULTS = /** @type {const} */ (['deploy', 'full disk', 'kill', 'pause'])

const ROOT = path.join(import.meta.dirname, '../..')
const CLIENTS = 4
const VISITS_PER_REQUEST = 50
/** Each fault finds the pipeline at work, because this many visits have reached the database since the last one. */
const VISITS_PER_FAULT = 1000
/** Small, so that the buffers soon free what a group has committed too early. */
const BUFFER_BYTES = 2 ** 20
const BROWSERS = ['Firefox', 'Chrome', 'Edg']
/** The browser of the visits that are sent after the last fault. */
const LAST_BROWSER = 'Safari'
const OVERLAP_MS = 3000
/** Longer than the timeouts after which a silent node or application is considered dead. */
const PAUSE_MS = 7000
/** Longer than the default restarts of an actor take. */
const FULL_MS = 15_000

/** @param {Record<string, number>} totals */
const sumOf = (totals) => Object.values(totals).reduce((sum, count) => sum + count, 0)

export class PipelineChaos {
  #options
  #disk
  /** The nodes' addresses for clients. @type {string[]} */
  #addresses = []
  /** @type {Member[]} */
  #nodes = []
  /** The last one is the newest that runs `main.js`. @type {Deployment[]} */
  #deployments = []
  #deploys = 0
  /** @type {Promise<void>[]} */
  #clients = []
  /** The status of each request. Its visits have the ids from its index times `VISITS_PER_REQUEST`. @type {(number | undefined)[]} */
  #statuses = []
  #lastRequestsFrom = Number.POSITIVE_INFINITY
  #isSending = true
  #failure = Promise.withResolvers()

  /** @param {PipelineOptions} options */
  constructor(options) {
    this.#options = options
    this.#disk = path.join(options.directory, 'disk')
  }

  /** Resolves to a summary of the checks, or rejects at the first fault. @param {readonly Fault[]} faults */
  run(faults) {
    const { build = ROOT } = this.#options
    return this.#run(async () => {
      await this.#startNodes(build, build)
      this.#install('present', ROOT, build)
      await this.#startDeployment()
      this.#startClients()
      const cause = { deploy: this.#deploy, 'full disk': this.#fillDisk, kill: this.#kill, pause: this.#pause }
      for (const fault of faults) {
        await this.#untilAtWork()
        this.#options.log(`${fault}, after ${this.#statuses.length} requests`)
        await cause[fault].call(this)
      }
      await this.#untilAtWork()
    })
  }

  /**
   * Starts the nodes, `main.js` and a separate `web.js` on an earlier release, and replaces the nodes and then the given processes. Both
   * builds run that release's example, as a user's program stays the same. Settles like `run`.
   *
   * @param {string} earlier the root of the release's build @param {readonly Replacement[]} replacements
   */
  upgrade(earlier, replacements) {
    const { build = ROOT } = this.#options
    return this.#run(async () => {
      await this.#startNodes(earlier, build)
      this.#install('earlier', earlier, earlier)
      this.#install('present', earlier, build)
      await this.#startDeployment('main.js', 'earlier')
      await this.#startDeployment('web.js', 'earlier')
      this.#startClients()
      await this.#untilAllWork()
      await this.#restartNodes()
      for (const replacement of replacements) await this.#replace(...replacement)
      assert(!this.#statuses.includes(503), 'an append has failed')
    })
  }

  /** @param {() => Promise<void>} story */
  async #run(story) {
    try {
      fs.mkdirSync(this.#disk, { recursive: true })
      return /** @type {string} */ (await Promise.race([story().then(() => this.#audit()), this.#failure.promise]))
    } finally {
      this.#isSending = false
      for (const node of this.#nodes) node.kill()
      await Promise.all(this.#deployments.map((deployment) => deployment.stop('SIGKILL')))
    }
  }

  #startClients() {
    this.#clients = Array.from({ length: CLIENTS }, async () => {
      while (this.#isSending) await pause((await this.#send()) === 202 ? 20 : 200)
    })
  }

  /**
   * Copies the example, and changes only the lines that depend on the kind of log.
   *
   * @param {Replacement[1]} folder @param {string} source the root that has the example @param {string} build the root of its `walrus-log`
   */
  #install(folder, source, build) {
    const { kind, directory } = this.#options
    const example = path.join(source, 'examples/pipeline')
    const program = path.join(directory, folder)
    fs.cpSync(example, program, { recursive: true, filter: (file) => !/(node_modules|\.test\.ts)$/.test(file) })
    fs.mkdirSync(path.join(program, 'node_modules'))
    fs.symlinkSync(build, path.join(program, 'node_modules/walrus-log'))
    const { dependencies = {} } = JSON.parse(fs.readFileSync(path.join(example, 'package.json'), 'utf8'))
    for (const name of Object.keys(dependencies))
      fs.symlinkSync(path.join(example, 'node_modules', name), path.join(program, 'node_modules', name))

    /** @param {string} name @param {RegExp} old @param {string} replacement */
    function edit(name, old, replacement) {
      const file = path.join(program, name)
      const text = fs.readFileSync(file, 'utf8')
      assert.match(text, old)
      fs.writeFileSync(file, text.replace(old, replacement))
    }
    if (kind === 'cluster') {
      edit('log.js', /\{ Walrus \}/, '{ Cluster }')
      edit('log.js', /Walrus\.open\(.*/, `Cluster.connect(${JSON.stringify(this.#addresses)})`)
    } else if (kind === 'plain') {
      edit('log.js', /, \{ shared: true \}/, '')
      // Only one process can open a plain log.
      edit('main.js', /^for .* cluster\.fork\(\)$/m, "await import('./web.js')")
    }
  }

  /** Only a cluster has nodes. @param {string} firstBuild @param {string} laterBuild the build of each restart */
  async #startNodes(firstBuild, laterBuild) {
    const { kind, directory } = this.#options
    if (kind !== 'cluster') return
    const firstRaftPort = await reservePort()
    for (const id of [1, 2, 3]) {
      const ports = id === 1 ? { raftPort: firstRaftPort } : { raftPort: await reservePort(), joinPort: firstRaftPort }
      const clientPort = await reservePort()
      const node = new Member({
        name: `node ${id}`,
        file: (incarnation) => path.join(incarnation === 1 ? firstBuild : laterBuild, 'dist/command/main.js'),
        argumentsOf: () => serveWords({ id, dataDir: this.#disk, clientPort, ...ports }),
        logFile: path.join(directory, `node-${id}.log`),
        onFault: this.#failure.reject,
      })
      this.#nodes.push(node)
      node.start()
      await untilReady(this.#nodes)
      this.#addresses.push(`127.0.0.1:${clientPort}`)
    }
    await this.#untilHealthy()
  }

  #untilHealthy() {
    return command('cluster', 'wait', '--cluster', this.#addresses.join(), '--timeout', String(WAIT_MS_MAX / 1000))
  }

  /** @param {Replacement[0]} file @param {Replacement[1]} folder */
  async #startDeployment(file = 'main.js', folder = 'present') {
    const { directory } = this.#options
    const [PORT, TOTALS_PORT] = [String(await reservePort()), String(await reservePort())]
    const settings = { HOST: '127.0.0.1', PORT, TOTALS_PORT, DATA_DIR: this.#disk, BUFFER_BYTES: String(BUFFER_BYTES) }
    const logFile = path.join(directory, `deployment-${++this.#deploys}.log`)
    assert(this.#isSending, 'the run has ended, so nothing would stop this process')
    const deployment = new Deployment(path.join(directory, folder, file), logFile, { ...process.env, ...settings })
    if (file === 'main.js') this.#deployments.push(deployment)
    else this.#deployments.unshift(deployment)
  }

  get #newest() {
    return this.#deployments[this.#deployments.length - 1]
  }

  /** @template Item @param {readonly Item[]} items */
  #oneOf(items) {
    return items[Math.floor(this.#options.random() * items.length)]
  }

  /** @param {number} id */
  #rowOf(id) {
    const isLast = id >= this.#lastRequestsFrom * VISITS_PER_REQUEST
    return { id, host: 'example.org', path: `/${id}`, browser: isLast ? LAST_BROWSER : BROWSERS[id % BROWSERS.length] }
  }

  /** @param {number} request */
  #rowsOf(request) {
    return Array.from({ length: VISITS_PER_REQUEST }, (_, at) => this.#rowOf(request * VISITS_PER_REQUEST + at))
  }

  /** During a deploy, both versions get requests. */
  async #send(deployment = this.#deployments[this.#statuses.length % this.#deployments.length]) {
    const request = this.#statuses.push(undefined) - 1
    const visits = this.#rowsOf(request).map(({ id, host, path, browser }) => {
      return { id, url: `https://${host}${path}`, agent: `${browser}/1.0` }
    })
    this.#statuses[request] = await deployment.post(visits)
    return this.#statuses[request]
  }

  /** The rows in the order in which they were stored, or none while the database cannot be read. @param {string} where @returns {any[]} */
  #stored(where = 'true') {
    try {
      using db = new DatabaseSync(path.join(this.#disk, 'visits.db'), { readOnly: true, timeout: 5000 })
      const rows = db.prepare(`SELECT * FROM visits WHERE ${where} ORDER BY rowid`).all()
      return rows.map((row) => ({ ...row }))
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'ERR_SQLITE_ERROR') throw error
      return []
    }
  }

  async #untilAtWork() {
    const where = `id >= ${this.#statuses.length * VISITS_PER_REQUEST}`
    await untilReady(this.#nodes)
    await until(() =>
      this.#stored(where).length < VISITS_PER_FAULT ? 'new visits do not reach the database' : undefined,
    )
    await this.#untilAnswering()
  }

  #untilAnswering() {
    return until(async () => ((await this.#newest.totals()) === undefined ? 'the actor does not answer' : undefined))
  }

  /** @param {Deployment} deployment */
  #untilAccepting(deployment) {
    return until(async () => ((await this.#send(deployment)) === 202 ? undefined : 'no request is accepted'))
  }

  /** Every process accepts visits, the sink stores new ones and the actor counts them, and no process has needed its supervisor. */
  async #untilAllWork() {
    for (const deployment of this.#deployments) await this.#untilAccepting(deployment)
    await this.#untilAtWork()
    const { length } = this.#stored()
    await until(async () => (sumOf((await this.#newest.totals()) ?? {}) < length ? 'the totals lag' : undefined))
    for (const { starts } of this.#deployments) assert.equal(starts, 1, 'a process has exited by itself')
  }

  /** The rolling restart of docs/operating/nodes.md. */
  async #restartNodes() {
    if (this.#nodes.length === 0) return
    // The command also prints the status if it exits with 3, for a replica that lags at this moment.
    const status = await command('cluster', 'status', '--json', '--cluster', this.#addresses.join()).catch(
      (error) => error,
    )
    /** @type {{ id: number, isLeader: boolean }[]} */
    const nodes = JSON.parse(status.stdout).nodes
    for (const { id } of nodes.toSorted((one, other) => Number(one.isLeader) - Number(other.isLeader))) {
      const node = this.#nodes[id - 1]
      await this.#untilHealthy()
      this.#options.log(`${node.name} restarts, after ${this.#statuses.length} requests`)
      await node.end('SIGTERM')
      await this.#untilAllWork()
      node.start()
      await this.#untilAllWork()
    }
  }

  /**
   * Stops a process before its successor starts. A second `main.js` would fence the journal of the first one's actor, whose sink loses a
   * batch in 0.9.0 if a `persist` fails.
   *
   * @param {Replacement[0]} file @param {Replacement[1]} folder
   */
  async #replace(file, folder) {
    this.#options.log(`${file} restarts on the ${folder} build, after ${this.#statuses.length} requests`)
    await (file === 'main.js' ? this.#deployments.pop() : this.#deployments.shift())?.stop('SIGTERM')
    // The other one is now alone, so it owns a shared log once it has stored a request.
    await this.#untilAccepting(this.#deployments[0])
    await this.#startDeployment(file, folder)
    await this.#untilAllWork()
  }

  /** On a plain log, the new version is refused until the old one has ended. */
  async #deploy() {
    await this.#startDeployment()
    if (this.#options.kind !== 'plain') await this.#untilAnswering()
    await pause(OVERLAP_MS)
    await this.#deployments.shift()?.stop('SIGTERM')
  }

  async #kill() {
    this.#newest.signal(this.#oneOf(/** @type {const} */ (['all', 'main', 'web'])), 'SIGKILL')
    await this.#oneOf(this.#nodes)?.disturb('SIGKILL', this.#options.random() * PAUSE_MS)
  }

  async #pause() {
    const target = this.#oneOf(/** @type {const} */ (['all', 'main']))
    this.#newest.signal(target, 'SIGSTOP')
    await pause(PAUSE_MS)
    this.#newest.signal(target, 'SIGCONT')
    await this.#oneOf(this.#nodes)?.disturb('SIGSTOP', PAUSE_MS)
  }

  /** Another program takes all the space, and goes on taking what is freed. */
  async #fillDisk() {
    const name = path.join(this.#disk, 'ballast')
    const file = fs.openSync(name, 'a')
    const blocks = [Buffer.alloc(2 ** 20), Buffer.alloc(4096)]
    for (const endMs = performance.now() + FULL_MS; performance.now() < endMs; await pause(50)) {
      for (const block of blocks)
        assert.throws(
          () => {
            for (;;) fs.writeSync(file, block)
          },
          { code: 'ENOSPC' },
        )
    }
    fs.closeSync(file)
    fs.rmSync(name)
  }

  async #audit() {
    this.#isSending = false
    await Promise.all(this.#clients)
    this.#lastRequestsFrom = this.#statuses.length
    await this.#untilAccepting(this.#newest)
    const accepted = this.#statuses.flatMap((status, request) => (status === 202 ? this.#rowsOf(request) : []))
    await until(async () => {
      const totals = await this.#newest.totals()
      const rows = this.#stored()
      const ids = this.#checkRows(rows)
      const missing = accepted.filter(({ id }) => !ids.has(id))
      if (missing.length > 0)
        return `${missing.length} accepted visits are not in the database, such as ${missing[0].id}`
      if (totals?.[LAST_BROWSER] === undefined) return 'the actor has not counted the last visits'
      // The actor and the sink read the rows in the same order, so waiting cannot mend this.
      const counted = sumOf(totals)
      const passed = rows.findIndex(({ browser }) => browser === LAST_BROWSER) + totals[LAST_BROWSER]
      assert(counted >= passed, `the actor has counted ${counted} of ${passed} rows`)
      const groups = Object.entries(Object.groupBy(rows, ({ browser }) => browser))
      const counts = Object.fromEntries(groups.map(([browser, group]) => [browser, group?.length]))
      if (!isDeepStrictEqual(totals, counts))
        return `the totals are ${JSON.stringify(totals)}, but the database has ${JSON.stringify(counts)}`
      return ids.size % VISITS_PER_REQUEST === 0 ? undefined : 'a request is stored in part'
    })
    return `${accepted.length} accepted visits: each is in the database once, and the totals agree`
  }

  /** Returns the ids. @param {{ id: number }[]} rows */
  #checkRows(rows) {
    const ids = new Set()
    for (const row of rows) {
      assert.deepEqual(row, this.#rowOf(row.id))
      assert(!ids.has(row.id), `visit ${row.id} is stored twice`)
      assert.notEqual(this.#statuses[Math.floor(row.id / VISITS_PER_REQUEST)], 429, `visit ${row.id} was refused`)
      ids.add(row.id)
    }
    return ids
  }
}
