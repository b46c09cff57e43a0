// The subcommands that send one text-protocol request to a node, and the options and timeouts that all cluster subcommands share.

import { nameOf } from '@walrus-log/cluster/internal/net/addresses.js'
import type { NodeCalls } from '@walrus-log/cluster/internal/net/calls/node-calls.js'
import { SeedChoice } from '@walrus-log/cluster/internal/net/seed-choice.js'
import { REQUEST_BYTES_MAX } from '@walrus-log/cluster/internal/net/wire/frame-reader.js'
import type { Credentials } from '@walrus-log/cluster/internal/security/access.js'
import type { NodeMetrics } from '@walrus-log/cluster/internal/text/handler.js'
import { type Address, TextClient } from '@walrus-log/cluster/internal/text/text-client.js'
import { isWalrusError, type Remote, WalrusError } from '@walrus-log/core'
import { Argument, type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK, isDenial } from '../exit-code.js'
import { CLUSTER_DEFAULT, clusterFlags } from '../options/hints.js'
import { parseAddresses, parseSeconds, parseTopicWord } from '../options/option-values.js'

export interface ClusterOptions {
  /** The client addresses of one or more nodes. */
  cluster: readonly Address[]
  /** The timeout in seconds. By default, a command waits as long as the connection stays open. */
  timeout?: number | undefined
  credentials: Credentials
}

/** `ClusterOptions` for the one node that a command has chosen. */
export interface NodeOptions extends Omit<ClusterOptions, 'cluster'> {
  cluster: Address
}

/** The timeout for a request that a live node can answer from its local state. */
export const ALIVE_S = 10
/** After this time, the command says what it is waiting for. */
export const WAIT_NOTICE_MS = 3000

const GET_DESCRIPTION = `consume and print the next entry of a cluster's topic, with the original Walrus's text protocol

All clients share one cursor, so this consumes the entry for every client.
To look at records without consuming them, use 'walrus read <topic> --cluster <host:port>'.`

const JSON_OBJECT = /^\{/

export function clusterOption(): Option {
  return new Option('--cluster <host:port>', 'client address of any node, or several separated by commas')
    .argParser(parseAddresses)
    .default([CLUSTER_DEFAULT], nameOf(CLUSTER_DEFAULT))
}

export function timeoutOption(): Option {
  return new Option('--timeout <seconds>', 'fail if there is no answer within this time').argParser(parseSeconds)
}

export function addRegister(program: Command, context: CommandContext, action: CommandAction): Command {
  return topicCommand(program, 'register', 'create a topic in a cluster, unless it exists').action(
    (topic: string, options: ClusterOptions) =>
      action(() => printAnswer(`REGISTER ${topic}`, /^OK$/, options, context)),
  )
}

export function addPut(program: Command, context: CommandContext, action: CommandAction): Command {
  return topicCommand(program, 'put', 'append an entry to a topic of a cluster')
    .argument('[payload]', 'the entry (default: standard input)')
    .action((topic: string, payload: string | undefined, options: ClusterOptions) =>
      action(async () => {
        const bytes = payload === undefined ? await standardInput() : Buffer.from(payload)
        return printAnswer(Buffer.concat([Buffer.from(`PUT ${topic} `), bytes]), /^OK$/, options, context)
      }),
    )
}

export function addGet(program: Command, context: CommandContext, action: CommandAction): Command {
  return topicCommand(program, 'get', GET_DESCRIPTION)
    .summary("consume a topic's next entry, which no other 'get' then receives")
    .option('--json', 'print one JSON object, whose payload is null if there is no new entry')
    .action((topic: string, options: ClusterOptions & { json?: boolean }) =>
      action(async () => {
        const answer = await askOnce(`GET ${topic}`, /^(OK |EMPTY$)/, await chooseNode(options), context)
        const payload = answer === 'EMPTY' ? null : answer.slice('OK '.length)
        const line = options.json ? JSON.stringify({ topic, payload }) : (payload ?? 'EMPTY')
        await context.stdout.write(`${context.stdout.escaped(line)}\n`)
        return EXIT_OK
      }),
    )
}

export function addState(program: Command, context: CommandContext, action: CommandAction): Command {
  return topicCommand(program, 'state', 'print the segments of a topic of a cluster and their leaders, as JSON').action(
    (topic: string, options: ClusterOptions) =>
      action(() => printAnswer(`STATE ${topic}`, JSON_OBJECT, options, context)),
  )
}

export function addMetrics(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('metrics')
    .description("print a node's view of its cluster's members, as JSON")
    .action((options: ClusterOptions) => action(() => printAnswer('METRICS', JSON_OBJECT, options, context)))
}

function topicCommand(program: Command, name: string, description: string): Command {
  return program.command(name).description(description).addArgument(new Argument('<topic>').argParser(parseTopicWord))
}

async function printAnswer(
  request: string | Uint8Array,
  expected: RegExp,
  options: ClusterOptions,
  context: CommandContext,
): Promise<number> {
  context.stdout.line(context.stdout.escaped(await askOnce(request, expected, await chooseNode(options), context)))
  return EXIT_OK
}

/**
 * Returns the first node that responds, and that `SeedChoice` accepts. The probe changes nothing, and the real request is sent only once,
 * because repeating it at a second node could execute it twice.
 */
export async function chooseNode(options: ClusterOptions): Promise<NodeOptions> {
  if (options.cluster.length === 1) return { ...options, cluster: options.cluster[0] }
  const reasons: string[] = []
  const choice = new SeedChoice(options.cluster)
  let denial: unknown
  let lone: { cluster: Address; members: string } | undefined
  for (const cluster of options.cluster) {
    try {
      const metrics = JSON.parse(await probe({ ...options, cluster })) as NodeMetrics
      const { nodes } = metrics.membership_config.membership
      // The text protocol has no cluster id, so the members' Raft addresses stand for it.
      const members = JSON.stringify(nodes)
      if (metrics.is_last || choice.accepts(cluster, members, Object.keys(nodes).length)) return { ...options, cluster }
      if (Object.keys(nodes).length === 1) lone = { cluster, members }
      else reasons.push(`${nameOf(cluster)} is starting`)
    } catch (error) {
      if (isFinal(error)) throw error
      choice.failed(cluster, isDenial(error))
      if (isDenial(error)) denial ??= error
      const isSilent = isWalrusError(error) && error.code === 'UNKNOWN_OUTCOME'
      const [reason] = (error as Error).message.replace(/^[A-Z_]+: /, '').split('; ')
      reasons.push(isSilent ? `${nameOf(cluster)} does not answer` : reason)
    }
  }
  // The addresses after a lone node may have turned out to be foreign.
  if (lone !== undefined && choice.accepts(lone.cluster, lone.members, 1)) return { ...options, cluster: lone.cluster }
  if (choice.refusal !== undefined) throw choice.refusal
  if (denial !== undefined) throw denial
  const message = `none of these nodes answers, and nothing was done: ${reasons.join('; ')}; start one, or name others with --cluster`
  throw new WalrusError('NOT_CONNECTED', message)
}

/** Whether the other nodes would also deny the request. `UNTRUSTED_NODE` does not count: the address may now belong to another cluster. */
export const isFinal = (error: unknown): boolean =>
  isDenial(error) && !(isWalrusError(error) && error.code === 'UNTRUSTED_NODE')

function probe({ cluster, credentials, timeout = ALIVE_S }: NodeOptions): Promise<string> {
  return askOnce('METRICS', JSON_OBJECT, { cluster, credentials, timeout: Math.min(timeout, ALIVE_S) })
}

/** Rejects if the reply is `ERR …`, and with `NOT_CONNECTED` if the reply does not match `expected`. */
async function askOnce(
  request: string | Uint8Array,
  expected: RegExp,
  options: NodeOptions,
  context?: CommandContext,
): Promise<string> {
  const client = await TextClient.connect(options.cluster, options.credentials)
  try {
    const answer = await awaitAnswer(client.request(request, expected), options, context)
    if (answer.startsWith('ERR ')) throw new Error(answer)
    return answer
  } finally {
    client.close()
  }
}

/** Prints a notice if the answer is slow, and rejects after `timeout`. */
export async function awaitAnswer<Answer>(
  answer: Promise<Answer>,
  { cluster, timeout }: Omit<NodeOptions, 'credentials'>,
  context?: CommandContext,
): Promise<Answer> {
  const notice = setTimeout(() => {
    context?.stderr.line(
      `${nameOf(cluster)} has not answered yet; still waiting ('walrus cluster status${clusterFlags(cluster, context.givenCredentials)}' shows which nodes are down)`,
    )
  }, WAIT_NOTICE_MS)
  let limit: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    if (timeout === undefined) return
    const message = `${nameOf(cluster)} has not answered within ${timeout} s, so the outcome of the request is unknown; check it before you retry`
    limit = setTimeout(() => reject(new WalrusError('UNKNOWN_OUTCOME', message)), timeout * 1000)
  })
  return Promise.race([answer, late]).finally(() => {
    clearTimeout(notice)
    clearTimeout(limit)
  })
}

/** Connects to a node with the binary protocol, which is loaded on demand. Probes first, to give a clear error if nothing is listening. */
export async function nodeAt({ cluster, credentials, timeout = ALIVE_S }: NodeOptions): Promise<Remote<NodeCalls>> {
  await probe({ cluster, credentials, timeout })
  const { clusterAt } = await import('@walrus-log/cluster/internal/net/calls/ask-cluster.js')
  return clusterAt(cluster, undefined, timeout * 1000, undefined, credentials)
}

async function standardInput(): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > REQUEST_BYTES_MAX) {
      throw new WalrusError(
        'RECORD_TOO_LARGE',
        `standard input has more than ${REQUEST_BYTES_MAX} bytes, the limit of a request; split it into several entries`,
      )
    }
  }
  return Buffer.concat(chunks)
}
