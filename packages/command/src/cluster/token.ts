// `walrus token`: creates, lists, extends and revokes the tokens of a cluster. Tokens are generated locally, and the nodes receive only
// their hashes.

import type { NodeCalls } from '@walrus-log/cluster/internal/net/calls/node-calls.js'
import type { Credentials, Rights } from '@walrus-log/cluster/internal/security/access.js'
import { secretOf } from '@walrus-log/cluster/internal/security/credentials.js'
import { isWalrusError, NodeFileSystem, type Remote, WalrusError } from '@walrus-log/core'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { type CredentialFlags, flagOf } from '../options/credential-options.js'
import { withCluster } from '../options/hints.js'
import { parseLifetime, repeatable } from '../options/option-values.js'
import { jsonOfResponse } from '../output/json-keys.js'
import { ALIVE_S, type ClusterOptions, chooseNode, clusterOption, nodeAt, timeoutOption } from '../text-protocol/ask.js'
import { rightsText, tokensText } from './token-text.js'

export type SecretOptions = ClusterOptions & CredentialFlags

type RightsFlags = Partial<Rights> & { ask?: string[]; entities?: string[] }

interface CreateOptions extends SecretOptions, RightsFlags {
  /** The token's lifetime, in milliseconds. */
  expires?: number
  again?: boolean
  certificate?: boolean
}

const EXAMPLES = `
A pattern is a name, or a prefix followed by *. Quote it, so that the shell leaves it alone.

Examples:
  walrus token create billing --consume 'orders*' --group 'billing*' --produce invoices > billing.token
  walrus token create prometheus --monitor > prometheus.token
  walrus token create billing --again > new.token     then, once it is in use: walrus token revoke billing --older
`

export function addToken(program: Command, context: CommandContext, action: CommandAction): void {
  const { stdout, env } = context
  const token = program.command('token').description("manage a cluster's tokens and their rights; needs its secret")
  const named = (name: string, description: string): Command =>
    token.command(name).description(description).argument('<name>', 'name of the token')
  addRightsOptions(named('create', 'create a token, and print it once'))
    .option('--expires <lifetime>', 'a number and s, m, h or d, such as 90d (default: never)', parseLifetime)
    .option('--again', 'add a second token to an existing name, to replace the first without downtime')
    .addOption(
      new Option('--certificate', 'create no token: the rights are for client certificates with this CN').conflicts([
        'expires',
        'again',
      ]),
    )
    .addHelpText('after', EXAMPLES)
    .action((name: string, options: CreateOptions) => action(() => create(name, options, context)))
  token
    .command('list')
    .description('list the names with their rights and tokens')
    .option('--json', 'print one JSON object')
    .action((options: SecretOptions & { json?: boolean }) =>
      action(async () => {
        const names = await (await nodeWithSecret(options, env)).listTokens()
        stdout.line(options.json ? jsonOfResponse({ names }) : tokensText(names, Date.now(), stdout))
        return EXIT_OK
      }),
    )
  addRightsOptions(named('grant', "add rights to a name; those of 'anonymous' are for clients without a token")).action(
    (name: string, options: SecretOptions & RightsFlags) =>
      action(async () => {
        const rights = await rightsOf(options)
        if (rightsText(rights) === '')
          throw new WalrusError('INVALID_ARGUMENT', 'name at least one right to grant, such as --consume TOPIC')
        await (await nodeWithSecret(options, env)).grantRights(name, rights).catch(repeatIfUnknown)
        stdout.line(`granted to ${name}: ${rightsText(rights)}`)
        return EXIT_OK
      }),
  )
  named('revoke', 'remove a name with its rights and tokens, and end their connections')
    .option('--older', 'keep the name, its rights and its newest token')
    .action((name: string, { older = false, ...options }: SecretOptions & { older?: boolean }) =>
      action(async () => {
        await (await nodeWithSecret(options, env)).revokeToken(name, older).catch(repeatIfUnknown)
        stdout.line(older ? `revoked all tokens of ${name} but the newest` : `revoked ${name}`)
        return EXIT_OK
      }),
    )
  for (const command of token.commands) command.addOption(timeoutOption().default(ALIVE_S)).addOption(clusterOption())
}

function addRightsOptions(command: Command): Command {
  return command
    .option('--produce <pattern>', 'append to these topics, and create them; repeatable, like the next six', repeatable)
    .option('--consume <pattern>', 'read these topics', repeatable)
    .option('--admin <pattern>', 'produce, consume, trim, delete, and change settings', repeatable)
    .option('--group <pattern>', 'use these consumer groups', repeatable)
    .option('--ask <type>', 'send messages to the entities of this type, and delete them', repeatable)
    .option('--ask-only <type>', 'send messages to them, but not delete them', repeatable)
    .option('--entities <type>', 'run the entities of this type', repeatable)
    .option('--monitor', "read the cluster's status and metrics")
    .option('--operate', 'monitor, drain, remove, rebalance and rescue')
}

async function rightsOf(flags: RightsFlags): Promise<Rights> {
  const { checkRights, entityRights, mergeRights } = await import('@walrus-log/cluster/internal/security/rights.js')
  const { produce = [], consume = [], admin = [], group = [], monitor = false, operate = false } = flags
  const rights = mergeRights({ produce, consume, admin, group, monitor, operate }, entityRights(flags))
  checkRights(rights)
  return rights
}

async function create(name: string, options: CreateOptions, context: CommandContext): Promise<number> {
  const { stdout, stderr, env } = context
  const { checkTokenName, tokenKeysOf } = await import('@walrus-log/cluster/internal/security/token-entries.js')
  const { caKeyOf, keyIdOf, parseSecrets, readSecrets } = await import(
    '@walrus-log/cluster/internal/security/secret.js'
  )
  const { makeToken } = await import('@walrus-log/cluster/internal/security/token.js')
  checkTokenName(name, !options.certificate)
  const rights = await rightsOf(options)
  const settings = { rights, lifetimeMs: options.expires ?? null, isAgain: options.again === true }
  const node = await nodeWithSecret(options, env)
  if (options.certificate) {
    await node.createToken(name, { ...settings, keys: null }).catch(repeatIfUnknown)
    stderr.line(`client certificates with the CN ${name} now have these rights: ${rightsText(rights) || 'none'}`)
    return EXIT_OK
  }
  const { secret = '', secretFile } = requireSecret(options, env)
  const [newest] = secretFile === undefined ? parseSecrets(secret) : readSecrets(new NodeFileSystem(), secretFile)
  const token = makeToken(name, caKeyOf(newest))
  const replace = `repeat this command with --again, and later run 'walrus token revoke ${name} --older'`
  await node.createToken(name, { ...settings, keys: tokenKeysOf(token) }).catch((error) => {
    const remedy = `if 'walrus token list' shows ${name}, ${replace}; otherwise repeat it unchanged`
    throwUnknown(error, `the token may have been stored, but it was not printed, so it cannot be used; ${remedy}`)
  })
  const advise = (text: string): void => stderr.line(withCluster(text, options.cluster, context.givenCredentials))
  stdout.line(token)
  await stdout.end()
  if (stdout.isClosed) {
    advise(`the token was stored, but could not be printed; ${replace}`)
    return EXIT_FAILED
  }
  if (!options.again && rightsText(rights) === '')
    advise(
      `warning: ${name} has no rights yet; add some with 'walrus token grant ${name} --consume PATTERN' or the like`,
    )
  if (options.again && options.expires === undefined) {
    const listed = (await node.listTokens().catch(() => [])).find((listing) => listing.name === name)
    if (listed?.tokens.some(({ expiresMs }) => expiresMs !== null))
      stderr.line(`warning: unlike an older token of ${name}, this one never expires; to limit it, pass --expires`)
  }
  const keyId = keyIdOf(caKeyOf(newest))
  // The token has already been stored and printed, so a failure of this check must not fail the command.
  for (const { id, security } of (await node.status().catch(() => undefined))?.nodes ?? []) {
    if (security !== undefined && !security.keyIds.includes(keyId))
      stderr.line(`warning: the token does not work at node ${id} until its secret file has the key ${keyId}`)
  }
  return EXIT_OK
}

/** Ignores a token in the environment, because these calls require the secret. */
function requireSecret({ tokenFile, secretFile }: CredentialFlags, env: NodeJS.ProcessEnv): Credentials {
  const secret = tokenFile === undefined ? secretOf({ secretFile }, env, flagOf) : undefined
  if (secret !== undefined) return secret
  const message = "this command needs the cluster's secret, and no token can replace it; pass --secret-file PATH"
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'secretFile' })
}

export async function nodeWithSecret(options: SecretOptions, env: NodeJS.ProcessEnv): Promise<Remote<NodeCalls>> {
  const credentials = { ...requireSecret(options, env), tls: options.credentials.tls }
  return nodeAt(await chooseNode({ ...options, credentials }))
}

export const repeatIfUnknown = (error: unknown): never =>
  throwUnknown(error, 'it may still take effect; repeat the command, which is safe')

/** Throws `UNKNOWN_OUTCOME` with this advice if the node may have received the call. Otherwise rethrows `error`. */
function throwUnknown(error: unknown, advice: string): never {
  if (!isWalrusError(error) || !['ASK_TIMEOUT', 'UNKNOWN_OUTCOME'].includes(error.code)) throw error
  throw new WalrusError('UNKNOWN_OUTCOME', `the cluster has not confirmed the change: ${advice}`, { cause: error })
}
