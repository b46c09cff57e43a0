// Adds the user's `--dir`, `--cluster` and credential flags to the commands that messages suggest.

import { nameOf } from '@walrus-log/cluster/internal/net/addresses.js'
import type { Address } from '@walrus-log/cluster/internal/net/wire/messages.js'
import { shellWord } from '@walrus-log/core'
import type { CredentialFlags } from './credential-options.js'

/** The default of `--dir`. */
export const DIR_DEFAULT = './data'

/** The default of `--cluster`. */
export const CLUSTER_DEFAULT: Address = { host: '127.0.0.1', port: 8080 }

/** The value of `--cluster`: one address or several. */
export type ClusterAddresses = Address | readonly (Address | string)[] | undefined

/** The credential flags of the running command. `hasSecretVariable` means that the secret is in the environment, so no flag is needed for it. */
export type UsedCredentials = CredentialFlags & { hasSecretVariable?: boolean }

/** Matches a quoted cluster command in a message. A command followed by "printed" is only mentioned, not suggested. */
const QUOTED =
  /(?<=')walrus (?:cluster (?:status|wait|drain|remove|rescue|secure|takeover)|token)\b[^']*(?='(?! printed))/
/** Matches the unquoted command in a `FORBIDDEN` message. */
const GRANT = /(?<=: )walrus token grant [\w.-]+(?: --monitor| --operate| --[a-z]+ (?:'\*'|[\w.-]+))+/
const HINT = new RegExp(`${QUOTED.source}|${GRANT.source}`, 'g')
/** Matches a quoted command on a log, unless it already says where that is. */
const ON_LOG = /(?<=')walrus (?:verify|backup|topic)\b(?![^']*--(?:dir|cluster|help))[^']*(?=')/g
/** Matches the end of a pipeline that converts an input. */
const PIPED = /(?<=\| )walrus ingest -(?= )/g
const NEEDS_SECRET = /^walrus (?:token|cluster secure)/

/** The flags that another command needs to reach the same cluster, each with a leading space. */
export function clusterFlags(cluster: ClusterAddresses, given: UsedCredentials = {}, needsSecret = false): string {
  const list = [cluster ?? CLUSTER_DEFAULT]
    .flat()
    .map((node) => (typeof node === 'string' ? node : nameOf(node)))
    .join(',')
  const placeholder = needsSecret && !given.hasSecretVariable ? 'PATH' : undefined
  return [
    list === nameOf(CLUSTER_DEFAULT) ? '' : ` --cluster ${list}`,
    pathFlag('--token-file', needsSecret ? undefined : given.tokenFile),
    pathFlag('--secret-file', given.secretFile ?? placeholder),
    pathFlag('--tls-ca', given.tlsCa),
  ].join('')
}

const pathFlag = (flag: string, path: string | undefined): string =>
  path === undefined ? '' : ` ${flag} ${shellWord(path)}`

/** The options of the running command that say where its log is. */
export type Place = CredentialFlags & { dir?: string; namespace?: string; cluster?: ClusterAddresses }

/** The flags that another command needs to reach the same log, each with a leading space. */
export function placeFlags({ dir, namespace, cluster, ...given }: Place): string {
  if (cluster === undefined)
    return pathFlag('--dir', dir === DIR_DEFAULT ? undefined : dir) + pathFlag('--namespace', namespace)
  // Without the flag, these commands would open a directory.
  const flags = clusterFlags(cluster, given)
  return flags.startsWith(' --cluster') ? flags : ` --cluster ${nameOf(CLUSTER_DEFAULT)}${flags}`
}

/** The flags that select the command's directory, even if it also has a cluster. */
export const directoryFlags = ({ dir = DIR_DEFAULT, namespace }: Place): string =>
  pathFlag('--dir', dir) + pathFlag('--namespace', namespace)

/** Completes the commands on a log that `text` suggests. `verify` reads files, so it cannot be sent to a cluster. */
export function withPlace(text: string, place: Place): string {
  const flags = placeFlags(place)
  const piped = text.replace(PIPED, (command) => command + flags)
  if (place.cluster === undefined) return piped.replace(ON_LOG, (command) => command + flags)
  return piped
    .replace(
      ON_LOG,
      (command) => command + (command.startsWith('walrus verify') ? ' --dir DIR --namespace node-ID' : flags),
    )
    .replace(/ --cluster HOST:PORT(?=')/g, () => flags)
}

/** Adds the user's address and credential flags to the commands suggested in `text`. Nodes and the library do not know those flags. */
export const withCluster = (text: string, cluster: ClusterAddresses, given?: UsedCredentials): string =>
  text.replace(HINT, (command) => command + clusterFlags(cluster, given, NEEDS_SECRET.test(command)))
