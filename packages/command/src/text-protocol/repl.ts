// `walrus repl`: sends typed or piped text-protocol commands to a cluster.

import { createInterface } from 'node:readline'
import { ClusterIdentity } from '@walrus-log/cluster/internal/net/cluster-identity.js'
import type { Credentials } from '@walrus-log/cluster/internal/security/access.js'
import { type Address, TextClient } from '@walrus-log/cluster/internal/text/text-client.js'
import { looksSecret } from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_DENIED, EXIT_FAILED, EXIT_OK, EXIT_USAGE, isDenialAnswer } from '../exit-code.js'
import { awaitAnswer, type ClusterOptions, chooseNode, type NodeOptions } from './ask.js'

const AUTH = /^\s*AUTH\b/i

export function addRepl(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('repl')
    .description('send typed or piped text-protocol commands to a cluster, such as PUT trips hello')
    .action((options: ClusterOptions) => action(() => repl(options, context)))
}

/** At a prompt, an error is printed and the session continues. In a pipe, an error ends the command or sets its exit code. */
async function repl(options: ClusterOptions, context: CommandContext): Promise<number> {
  const { stdout, stderr } = context
  const { stdin } = process
  const isInteractive = stdin.isTTY && stdout.isTerminal
  // Only an interactive session reconnects, and it must not end up in a different cluster.
  const requireCluster = isInteractive ? await clusterCheck(options.credentials) : undefined
  let node!: NodeOptions
  const connect = async (): Promise<TextClient> => {
    node = await chooseNode(options)
    await requireCluster?.(node.cluster)
    return TextClient.connect(node.cluster, options.credentials)
  }
  let client: TextClient | undefined = await connect()
  const prompt = isInteractive
    ? createInterface({ input: stdin, output: stdout.stream, prompt: 'walrus> ' })
    : undefined
  prompt?.on('history', forgetAuth)
  let exitCode = EXIT_OK
  prompt?.prompt()
  for await (const line of prompt ?? linesOf(stdin)) {
    const words = line.toString().trim()
    if (['exit', 'quit', 'q'].includes(words)) break
    if (AUTH.test(words)) {
      // Never send AUTH. Without TLS it would expose the token, and with TLS the connection is already authenticated.
      stderr.line(stderr.colours.red('AUTH was not sent; start the command with --token-file PATH instead'))
      if (prompt === undefined) {
        exitCode = EXIT_USAGE
        break
      }
    } else if (words !== '') {
      try {
        client ??= await connect()
        const answer = await awaitAnswer(client.request(line), node, context)
        await stdout.write(`${stdout.escaped(answer)}\n`)
        if (answer.startsWith('ERR ') && prompt === undefined)
          exitCode = isDenialAnswer(answer) ? EXIT_DENIED : EXIT_FAILED
      } catch (error) {
        if (prompt === undefined) throw error
        stderr.line(stderr.colours.red((error as Error).message))
        client?.close()
        client = undefined
      }
    }
    if (stdout.isClosed) break
    prompt?.prompt()
  }
  prompt?.close()
  client?.close()
  return exitCode
}

/** Removes the newest history entry, which readline puts first, if it contains a credential. */
export function forgetAuth(history: string[]): void {
  if (AUTH.test(history[0] ?? '') || looksSecret(history[0] ?? '')) history.shift()
}

/** Returns a function that checks that an address belongs to the same cluster as the first node that responded. */
async function clusterCheck(credentials: Credentials): Promise<(address: Address) => Promise<void>> {
  const { requireSameCluster } = await import('@walrus-log/cluster/internal/net/calls/ask-cluster.js')
  const identity = new ClusterIdentity()
  return (address) => requireSameCluster(address, identity, undefined, credentials)
}

/** Splits the input into lines without decoding it. Readline would also split at other line separators inside a payload. */
async function* linesOf(input: NodeJS.ReadableStream): AsyncGenerator<Buffer> {
  let begun = ''
  for await (const text of input.setEncoding('latin1') as AsyncIterable<string>) {
    const lines = text.split('\n')
    lines[0] = begun + lines[0]
    begun = lines.pop()!
    for (const line of lines) yield Buffer.from(line, 'latin1')
  }
  if (begun !== '') yield Buffer.from(begun, 'latin1')
}
