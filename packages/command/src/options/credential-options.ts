// The flags for cluster credentials, and the guard against a token or secret on the command line.

import { readFileSync } from 'node:fs'
import type { ClientTls, Credentials } from '@walrus-log/cluster/internal/security/access.js'
import { credentialsOf } from '@walrus-log/cluster/internal/security/credentials.js'
import { looksSecret, WalrusError } from '@walrus-log/core'
import type { Command } from 'commander'

export interface CredentialFlags {
  tokenFile?: string | undefined
  secretFile?: string | undefined
  tlsCa?: string | undefined
}

export const PASTED_SECRET =
  'error: the command line contains a token, secret or key, where other users can see it; save it in a file, and pass that, as in --token-file PATH'

export const flagOf = (option: string): string =>
  `--${option.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`

/** Adds the flags to every subcommand that accepts `--cluster`. They are merged with the environment into the option `credentials`. */
export function addCredentialOptions(command: Command, env: NodeJS.ProcessEnv): void {
  for (const part of command.commands) addCredentialOptions(part, env)
  if (!command.options.some(({ long, hidden }) => long === '--cluster' && !hidden)) return
  command
    .option('--token-file <path>', 'file with a token for the cluster (env: WALRUS_TOKEN_FILE, WALRUS_TOKEN)')
    .option(
      '--secret-file <path>',
      "the cluster's secret, which has all rights (env: WALRUS_SECRET_FILE, WALRUS_SECRET)",
    )
    .option('--tls-ca <path>', "CA of a proxy's certificate, or of the nodes' --tls-cert")
    .hook('preAction', () => {
      const flags = command.opts<CredentialFlags & { cluster?: unknown }>()
      const given = (['tokenFile', 'secretFile', 'tlsCa'] as const).find((name) => flags[name] !== undefined)
      if (flags.cluster !== undefined) command.setOptionValue('credentials', credentialsFrom(flags, env))
      else if (given) command.error(`error: ${flagOf(given)} is for --cluster; add that, or leave it out`)
    })
}

function credentialsFrom({ tokenFile, secretFile, tlsCa }: CredentialFlags, env: NodeJS.ProcessEnv): Credentials {
  const tls = tlsCa === undefined ? undefined : tlsOf(tlsCa)
  return credentialsOf({ tokenFile, secretFile, tls }, env, { mayUseSecret: true, nameOf: flagOf })
}

function tlsOf(caFile: string): ClientTls {
  let ca: string
  try {
    ca = readFileSync(caFile, 'utf8')
  } catch (cause) {
    const message = `--tls-ca cannot be read (${(cause as Error).message}); name a PEM file`
    throw new WalrusError('INVALID_ARGUMENT', message, { cause, field: 'tlsCa' })
  }
  if (ca.includes('-----BEGIN CERTIFICATE-----')) return { ca }
  throw new WalrusError('INVALID_ARGUMENT', `--tls-ca: ${caFile} has no certificate; name a PEM file`, {
    field: 'tlsCa',
  })
}

/** Rejects a token or secret in any argument except a payload, because an argument could be quoted in an error or sent to a DNS server. */
export function refusePastedSecret(command: Command): void {
  const operands = command.args.filter((_, index) => command.registeredArguments[index]?.name() !== 'payload')
  if (looksSecret(JSON.stringify([operands, command.opts()]))) command.error(PASTED_SECRET)
}
