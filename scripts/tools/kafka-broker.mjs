// Starts a single Apache Kafka broker on loopback in a temporary directory, to compare its responses and speed with ours.

import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { java } from './kafka-clients.mjs'

const HOST = '127.0.0.1'
const START_MS_MAX = 300_000

/**
 * Resolves when the broker serves clients.
 *
 * @param {{ settings?: Record<string, string | number | boolean>, jvm?: string[], parent?: string }} options `settings` are the broker's.
 * @returns {Promise<{ address: string, host: string, port: number, pid: number | undefined, stop(): Promise<void> }>}
 */
export async function startKafkaBroker({ settings = {}, jvm, parent = os.tmpdir() } = {}) {
  const port = await reservePort()
  const address = `${HOST}:${port}`
  const controller = `${HOST}:${await reservePort()}`
  const directory = fs.mkdtempSync(path.join(parent, 'walrus-kafka-'))
  const properties = {
    'process.roles': 'broker,controller',
    'node.id': 1,
    listeners: `PLAINTEXT://${address},CONTROLLER://${controller}`,
    'advertised.listeners': `PLAINTEXT://${address}`,
    'controller.listener.names': 'CONTROLLER',
    'controller.quorum.voters': `1@${controller}`,
    'log.dirs': 'data',
    'log.cleaner.dedupe.buffer.size': 2 ** 21,
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'transaction.state.log.replication.factor': 1,
    'group.initial.rebalance.delay.ms': 0,
    ...settings,
  }
  const lines = Object.entries(properties).map(([name, value]) => `${name}=${value}\n`)
  fs.writeFileSync(path.join(directory, 'server.properties'), lines.join(''))
  const clusterId = `--cluster-id=${randomBytes(16).toString('base64url')}`
  const format = java('kafka.tools.StorageTool', ['format', clusterId, '--config', 'server.properties'])
  await promisify(execFile)(format.file, format.args, { cwd: directory })

  const logFile = path.join(directory, 'server.log')
  const log = fs.openSync(logFile, 'a')
  const broker = java('kafka.Kafka', ['server.properties'], { jvm })
  // This logger prints a single line, when the broker is ready.
  const args = ['-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info', ...broker.args]
  const child = spawn(broker.file, args, { cwd: directory, stdio: ['ignore', log, log] })
  fs.closeSync(log)
  let hasEnded = false
  const ended = new Promise((resolve) => child.once('error', resolve).once('exit', resolve)).then(() => {
    hasEnded = true
  })
  const kill = () => {
    child.kill('SIGKILL')
    fs.rmSync(directory, { force: true, recursive: true, maxRetries: 5 })
  }
  process.once('exit', kill)
  const stop = async () => {
    process.off('exit', kill)
    kill()
    await ended
  }
  const output = () => fs.readFileSync(logFile, 'utf8')
  for (const untilMs = Date.now() + START_MS_MAX; !output().includes('Kafka Server started'); await sleep(100)) {
    if (!hasEnded && Date.now() < untilMs) continue
    const reason = output().slice(-2000)
    await stop()
    throw new Error(`Kafka failed to start:\n${reason}`)
  }
  return { address, host: HOST, port, pid: child.pid, stop }
}
