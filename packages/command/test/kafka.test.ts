import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, type KafkaConfig, logLevel, Partitioners } from 'kafkajs'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { startWalrus, walrus } from './support/walrus-command.js'

async function serving(flags: string[], env?: NodeJS.ProcessEnv) {
  const command = startWalrus(['kafka', '--port', '0', ...flags], { env })
  await expect.poll(() => command.output.stdout).toMatch(/^127\.0\.0\.1:\d+\n$/)
  return { ...command, address: command.output.stdout.trim() }
}

async function produce(address: string, sasl?: KafkaConfig['sasl']): Promise<void> {
  const kafka = new Kafka({ brokers: [address], sasl, logLevel: logLevel.NOTHING, retry: { retries: 0 } })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  try {
    await producer.connect()
    await producer.send({ topic: 'greetings', messages: [{ value: 'hello' }] })
  } finally {
    await producer.disconnect()
  }
}

test('walrus kafka serves a new log, lets other commands read it while it runs, and stops on a signal', async () => {
  const dir = join(temporaryDirectory(), 'log')
  const { address, child, ended } = await serving(['--dir', dir, '--partitions', '3'])
  await produce(address)
  await expect.poll(async () => (await walrus(['read', 'greetings', '--dir', dir])).stdout).toContain(btoa('hello'))
  expect(await walrus(['kafka', '--dir', dir, '--port', '0'])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`process ${child.pid} writes the log`),
  })
  child.kill('SIGTERM')
  expect(await ended).toEqual({ code: 0, stdout: `${address}\n`, stderr: '' })
  expect(readdirSync(join(dir, 'default/greetings'))).toEqual(expect.arrayContaining(['0', '1', '2']))
})

test.each(['SIGINT', 'SIGHUP'] as const)('--temporary leaves nothing behind after %s', async (signal) => {
  const TMPDIR = temporaryDirectory()
  const { address, child, ended } = await serving(['--temporary'], { TMPDIR })
  await produce(address)
  const taken = await startWalrus(['kafka', '--temporary', '--port', address.split(':')[1]], { env: { TMPDIR } }).ended
  expect(taken.stderr).toContain('EADDRINUSE')
  expect(readdirSync(TMPDIR)).toHaveLength(1)
  child.kill(signal)
  expect((await ended).code).toBe(0)
  expect(readdirSync(TMPDIR)).toEqual([])
})

test('--users-file admits only the users listed in the file', async () => {
  const file = join(temporaryDirectory(), 'users.json')
  writeFileSync(file, '{"ada": "right"}')
  const { address, waitForStderr: told } = await serving(['--temporary', '--users-file', file], {
    TMPDIR: temporaryDirectory(),
  })
  await produce(address, { mechanism: 'plain', username: 'ada', password: 'right' })
  await expect(produce(address, { mechanism: 'plain', username: 'ada', password: 'wrong' })).rejects.toThrow(/SASL/)
  await expect(produce(address, { mechanism: 'plain', username: 'bob', password: 'right' })).rejects.toThrow(/SASL/)
  await told('refused 127.0.0.1')
})

test.each([
  [['--temporary'], 'name two logs'],
  [['--advertise', 'a b'], '--advertise must be'],
  [['--tls-cert', import.meta.filename, '--tls-key', import.meta.filename], 'a certificate and its private key'],
  [['--tls-key', 'key.pem'], 'needs both'],
  [['--users-file', import.meta.filename], 'must hold a JSON object'],
  [['--users-file', import.meta.dirname], 'cannot be read'],
])('%s is refused before anything is written', async (flags, message) => {
  const dir = join(temporaryDirectory(), 'log')
  const { code, stderr } = await walrus(['kafka', '--dir', dir, '--port', '0', ...flags])
  expect([code, stderr]).toEqual([2, expect.stringContaining(message)])
  expect(existsSync(dir)).toBe(false)
})
