// `walrus cluster secure`: makes all nodes of a running cluster refuse plain connections, or allow them again.

import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_DEGRADED, EXIT_OK } from '../exit-code.js'
import { withCluster } from '../options/hints.js'
import { ALIVE_S, clusterOption, timeoutOption } from '../text-protocol/ask.js'
import { hostsText } from './security-text.js'
import { nodeWithSecret, repeatIfUnknown, type SecretOptions } from './token.js'
import { tokensText } from './token-text.js'

export function addSecure(cluster: Command, context: CommandContext, action: CommandAction): void {
  cluster
    .command('secure')
    .description(
      'require TLS and tokens on all nodes, once each has the secret; ends --allow-plain, and cuts off plain clients',
    )
    .option('--undo', 'let --allow-plain take effect again, as before a rollback')
    .addOption(timeoutOption().default(ALIVE_S))
    .addOption(clusterOption())
    .action((options: SecretOptions & { undo?: boolean }) => action(() => secure(options, context)))
}

async function secure(options: SecretOptions & { undo?: boolean }, context: CommandContext): Promise<number> {
  const { stdout, stderr, env } = context
  const node = await nodeWithSecret(options, env)
  const before = options.undo ? [] : (await node.status()).nodes
  const { unconfirmed } = await node.secure(!options.undo).catch(repeatIfUnknown)
  if (options.undo) stdout.line('nodes with --allow-plain accept plain connections again')
  else {
    stdout.line('the cluster is secure. Until now anyone could create a token, so revoke any that you do not know:')
    // List the tokens after securing the cluster, so that the list includes any that were added while it was still open.
    stdout.line(tokensText(await node.listTokens(), Date.now(), stdout))
  }
  let hasCutOff = false
  for (const { id, security } of before) {
    if (security !== undefined && Object.keys(security.plainClients).length > 0) {
      const hosts = hostsText(security.plainClients)
      stderr.line(`warning: node ${id} had plain clients, which are now cut off: ${hosts}`)
      hasCutOff = true
    }
  }
  if (hasCutOff) {
    const advice = "give them tokens, or let them in again with 'walrus cluster secure --undo'"
    const text = `Without a token they have only the rights of 'anonymous', if any; ${advice}`
    stderr.line(withCluster(text, options.cluster, context.givenCredentials))
  }
  for (const id of unconfirmed)
    stderr.line(`warning: node ${id} has not confirmed the change; repeat the command when that node is up`)
  return unconfirmed.length === 0 ? EXIT_OK : EXIT_DEGRADED
}
