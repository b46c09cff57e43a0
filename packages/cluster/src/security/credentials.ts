// Turns options and environment variables into a client's credentials. It opens no file and loads no cryptography, and none of its
// messages quotes a value.

import { resolve } from 'node:path'
import { looksSecret, WalrusError } from '@walrus-log/core'
import type { Credentials } from './access.js'

export type Environment = Readonly<Record<string, string | undefined>>

/** Formats an option's name for a message. A command passes a function that returns the flag. */
type OptionName = (option: string) => string

type Kind = 'token' | 'secret'
type Given<Name extends Kind> = Pick<Credentials, Name | `${Name}File`>

const asOption: OptionName = (option) => `option ${option}`

/**
 * Options take precedence over the environment, and in the environment a token takes precedence over a secret. Pass `mayUseSecret: false`
 * to ignore `WALRUS_SECRET` and `WALRUS_SECRET_FILE`. The result is empty if nothing is set.
 */
export function credentialsOf(
  given: Credentials,
  env: Environment,
  { mayUseSecret, nameOf = asOption }: { mayUseSecret: boolean; nameOf?: OptionName },
): Credentials {
  const options = (['token', 'tokenFile', 'secret', 'secretFile'] as const).filter((name) => given[name] !== undefined)
  if (options.length > 1) throw conflict(nameOf(options[0]), nameOf(options[1]), options[1])
  const proof =
    tokenOf(given, {}, nameOf) ??
    secretOf(given, {}, nameOf) ??
    tokenOf({}, env) ??
    (mayUseSecret ? secretOf({}, env) : undefined)
  return { ...proof, ...(given.tls && { tls: given.tls }) }
}

/** From the options, or else from `WALRUS_TOKEN` or `WALRUS_TOKEN_FILE`. */
export const tokenOf = (given: Given<'token'>, env: Environment, nameOf = asOption): Given<'token'> | undefined =>
  valueOrFile('token', given, env, nameOf)

/** From the options, or else from `WALRUS_SECRET` or `WALRUS_SECRET_FILE`. */
export const secretOf = (given: Given<'secret'>, env: Environment, nameOf = asOption): Given<'secret'> | undefined =>
  valueOrFile('secret', given, env, nameOf)

/** Like `secretOf`, but refuses an empty variable, which a failed substitution leaves behind, because the node would admit everyone. */
export function nodeSecretOf(
  given: Given<'secret'> & { insecure?: boolean | undefined },
  env: Environment,
  nameOf = asOption,
): Given<'secret'> | undefined {
  const secret = secretOf(given, env, nameOf)
  const empty = ['WALRUS_SECRET_FILE', 'WALRUS_SECRET'].find((variable) => env[variable] === '')
  if (secret !== undefined || empty === undefined || given.insecure) return secret
  const message = `${empty} is set, but empty; give it a value, or run without a secret by unsetting it or with ${nameOf('insecure')}`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'secretFile' })
}

function valueOrFile(kind: Kind, given: Credentials, env: Environment, nameOf: OptionName): Credentials | undefined {
  const fileOption = `${kind}File` as const
  const variable = `WALRUS_${kind.toUpperCase()}`
  const isOption = given[kind] !== undefined || given[fileOption] !== undefined
  const [value, file] = isOption
    ? [given[kind], given[fileOption]]
    : [env[variable] || undefined, env[`${variable}_FILE`] || undefined]
  const [valueName, fileName] = isOption ? [nameOf(kind), nameOf(fileOption)] : [variable, `${variable}_FILE`]
  if (value !== undefined && file !== undefined) throw conflict(valueName, fileName, fileOption)
  if (value !== undefined) return { [kind]: value.trim() }
  if (file === undefined) return undefined
  // Reject a credential that was passed as a path, because a later error about the file would quote the path and leak it.
  if (looksSecret(file)) {
    const message = `${fileName} takes the path of a file, not its contents; save the ${kind} in a file, or set ${variable}`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: fileOption })
  }
  // Make the path absolute, because the file is read again later, when the working directory may have changed.
  return { [fileOption]: resolve(file) }
}

const conflict = (one: string, other: string, field: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `${one} and ${other} are both set; keep one of them`, { field })
