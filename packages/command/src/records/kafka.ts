// `walrus kafka`: serves an embedded log to Kafka clients until a signal stops the command.

import { createHash, timingSafeEqual, X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isPlainObject, PARTITIONS_MAX, unlessAborted, WalrusError } from '@walrus-log/core'
import type { KafkaEvent, KafkaOptions } from '@walrus-log/kafka'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { withLog } from '../log/open-log.js'
import { flagOf } from '../options/credential-options.js'
import { countFrom } from '../options/option-values.js'
import { LineLog } from '../output/line-log.js'

interface KafkaFlags
  extends CommonOptions,
    Pick<KafkaOptions, 'port' | 'host' | 'advertise' | 'autoCreate' | 'partitions' | 'offsetsRetentionMs'> {
  temporary?: boolean
  insecure?: boolean
  tlsCert?: string
  tlsKey?: string
  tlsClientCa?: string
  usersFile?: string
}

export function addKafka(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('kafka')
    .description("serve a log to Kafka's clients")
    .option('--port <port>', 'port to listen on; 0 picks a free one', countFrom(0, 65_535), 9092)
    .option('--host <host>', 'address to listen on', '127.0.0.1')
    .option('--advertise <host[:port]>', 'address at which clients reach it, if different')
    .option('--temporary', 'use a new directory, and delete it at the end')
    .option('--auto-create', 'let clients create a topic by using it (the default)')
    .option('--no-auto-create', 'do not let clients create topics implicitly')
    .option('--partitions <count>', 'default number of partitions for new topics', countFrom(1, PARTITIONS_MAX), 1)
    .addOption(
      new Option(
        '--offsets-retention-ms <ms>',
        'delete a group and its offsets after this long without members and commits (default: never)',
      ).argParser(countFrom(1000, Number.MAX_SAFE_INTEGER)),
    )
    .option('--tls-cert <path>', 'require TLS, with this certificate (PEM)')
    .option('--tls-key <path>', 'its private key (PEM)')
    .option('--tls-client-ca <path>', 'require client certificates from this CA (PEM)')
    .option('--users-file <path>', 'require SASL/PLAIN; a JSON object with the password of each user')
    .option('--insecure', 'listen beyond loopback without TLS, or without a login')
    .action((flags: KafkaFlags, command: Command) => {
      if (flags.temporary && command.getOptionValueSource('dir') === 'cli')
        command.error('error: --temporary and --dir name two logs; leave one out')
      const hasTls = [flags.tlsCert, flags.tlsKey, flags.tlsClientCa].some((path) => path !== undefined)
      if (hasTls && !(flags.tlsCert && flags.tlsKey)) command.error('error: TLS needs both --tls-cert and --tls-key')
      return action(() => run(flags, context))
    })
}

async function run(flags: KafkaFlags, context: CommandContext): Promise<number> {
  const signal = context.interruptible('server')
  const options = optionsOf(flags)
  await checkBeforeOpening(options)
  const dir = flags.temporary ? temporaryDirectory() : flags.dir
  const { listenKafka } = await import('@walrus-log/kafka')
  const { stdout, stderr } = context
  const log = LineLog.ofStandardError((count) => `${count} lines of this log could not be written`)
  await withLog(
    { ...flags, dir },
    async (walrus) => {
      const { promise: failed, resolve: onFailed } = Promise.withResolvers<Error>()
      const onEvent = (event: KafkaEvent): void => {
        if (event.type === 'failed') onFailed(event.error)
        else if (event.type === 'refused') log.line(`refused ${event.address}: ${event.message}`)
        else log.line(event.error.message)
      }
      const listener = await listenKafka(walrus, { ...options, onEvent })
      stdout.line(listener.address)
      const failure = await unlessAborted(signal, failed).catch(() => undefined)
      await listener.close()
      if (failure !== undefined) throw failure
    },
    { create: true, writers: 'threads', stderr, signal },
  ).finally(() => log.end())
  return EXIT_OK
}

/** Checks the options early, because the listener would check them only after a log has been created. */
async function checkBeforeOpening(options: KafkaOptions): Promise<void> {
  const { checkKafkaOptions } = await import('@walrus-log/kafka/internal/embedded/options.js')
  const { tls, advertise } = options
  check('advertise', 'must be HOST or HOST:PORT', () => checkKafkaOptions({ advertise }))
  checkKafkaOptions(options)
  if (tls === undefined) return
  const { createSecureContext } = await import('node:tls')
  check('tlsCert', 'and --tls-key must be a certificate and its private key, in PEM', () => createSecureContext(tls))
  check(
    'tlsClientCa',
    'must be a certificate in PEM',
    () => tls.ca === undefined || new X509Certificate(String(tls.ca)),
  )
}

function check(field: string, rule: string, use: () => unknown): void {
  try {
    use()
  } catch (cause) {
    throw new WalrusError('INVALID_ARGUMENT', `${flagOf(field)} ${rule}`, { cause, field })
  }
}

/** Creates a directory that is deleted on exit, even if a second signal forces the exit. */
function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'walrus-kafka-'))
  process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
  return directory
}

function optionsOf(flags: KafkaFlags): KafkaOptions {
  const { port, host, insecure, advertise, autoCreate, partitions, offsetsRetentionMs } = flags
  const [cert, key, ca, users] = (['tlsCert', 'tlsKey', 'tlsClientCa', 'usersFile'] as const).map((field) =>
    readFlag(field, flags[field]),
  )
  const tls = cert === undefined ? undefined : { cert, key, ca, requestCert: ca !== undefined }
  const authenticate = users === undefined ? undefined : authenticateBy(users)
  return { port, host, insecure, advertise, autoCreate, partitions, offsetsRetentionMs, tls, authenticate }
}

function readFlag(field: string, path: string | undefined): string | undefined {
  try {
    return path === undefined ? undefined : readFileSync(path, 'utf8')
  } catch (cause) {
    const message = `${flagOf(field)} cannot be read (${(cause as Error).message}); name another file`
    throw new WalrusError('INVALID_ARGUMENT', message, { cause, field })
  }
}

function authenticateBy(json: string): KafkaOptions['authenticate'] {
  const hashOf = (password: string): Buffer => createHash('sha256').update(password).digest()
  const hashes = new Map(Object.entries(passwordsOf(json)).map(([user, password]) => [user, hashOf(password)]))
  return (user, password) => {
    const given = hashOf(password)
    const known = hashes.get(user)
    return known !== undefined && timingSafeEqual(known, given) ? user : undefined
  }
}

function passwordsOf(json: string): Record<string, string> {
  try {
    const users = JSON.parse(json)
    const passwords = isPlainObject(users) ? Object.values(users) : []
    if (passwords.length > 0 && passwords.every((password) => typeof password === 'string' && password !== ''))
      return users
  } catch {
    // Discard the parser's message, because it may quote a password.
  }
  const message = '--users-file must hold a JSON object of users and passwords, such as {"ada": "secret"}'
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'usersFile' })
}
