import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { text } from 'node:stream/consumers'
import { Walrus } from '@walrus-log/actors'
import { fillJoinOptions } from '@walrus-log/cluster/internal/client/fill-options.js'
import { checkKafkaOptions } from '@walrus-log/kafka/internal/embedded/options.js'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { commandFile } from './support/walrus-command.js'

/** The words of `unshare` that run a program in a network namespace of its own, which nothing else can reach. */
const ISOLATED = ['--map-root-user', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
const canIsolate = spawnSync('unshare', [...ISOLATED, 'true']).status === 0

/** Runs a server until it ends or prints its address. */
async function start(words: string[]): Promise<{ code: number | null; hasListened: boolean; stderr: string }> {
  const child = spawn('unshare', [...ISOLATED, process.execPath, commandFile, ...words])
  onTestFinished(() => void child.kill('SIGKILL'))
  let hasListened = false
  child.stdout.on('data', () => {
    hasListened = true
    child.kill('SIGKILL')
  })
  const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'close')])
  return { code, hasListened, stderr }
}

test
  .skipIf(!canIsolate)
  .each([
    'serve --threads 1 --client-host 0.0.0.0 --data-dir',
    'serve --threads 1 --raft-host 0.0.0.0 --data-dir',
    'kafka --host 0.0.0.0 --dir',
    'console --host 0.0.0.0 --dir',
  ])('%s listens only with --insecure', async (line) => {
  const dir = temporaryDirectory()
  if (line.startsWith('console')) await (await Walrus.open(dir, { durability: 'os', writers: 'inline' })).close()
  const before = fs.readdirSync(dir)
  const words = [...line.split(' '), dir]
  expect(await start(words)).toEqual({ code: 2, hasListened: false, stderr: expect.stringContaining('--insecure') })
  expect(fs.readdirSync(dir)).toEqual(before)
  expect(await start([...words, '--insecure'])).toMatchObject({ hasListened: true, stderr: '' })
})

test("beyond loopback, Kafka's listener needs both TLS and a login", () => {
  const [tls, authenticate] = [{ key: 'key', cert: 'cert' }, () => 'ada']
  const certificates = { ...tls, ca: 'ca', requestCert: true }
  const check = (options: object) => () => checkKafkaOptions({ host: '0.0.0.0', ...options })
  for (const options of [{ tls, authenticate }, { tls: certificates }]) expect(check(options)).not.toThrow()
  for (const options of [
    { tls },
    { authenticate },
    { tls: { ...certificates, rejectUnauthorized: false } },
    { tls: { ...certificates, ca: undefined } },
  ])
    expect(check(options)).toThrow('must log in over TLS')
})

test.each(['WALRUS_SECRET_FILE', 'WALRUS_SECRET'])(
  'a node refuses an empty %s, unless it has a secret, or is insecure',
  (name) => {
    const env = { [name]: '' }
    expect(() => fillJoinOptions({}, env)).toThrow(`INVALID_ARGUMENT: ${name} is set, but empty`)
    expect(fillJoinOptions({ secret: 'given' }, env).settings.secret).toBe('given')
    expect(fillJoinOptions({ insecure: true }, env).settings).not.toHaveProperty('secretFile')
  },
)
