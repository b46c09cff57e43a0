// The package's threads run without Node's permission model, which disables `fdatasync`. So the application's thread asks that model before
// it gives them a path or an address.

import path from 'node:path'
import { shellWord } from './advice.js'
import { WalrusError } from './errors.js'

const isDenied = (scope: string, reference?: string): boolean => process.permission?.has(scope, reference) === false

const denied = (what: string, flag: string, field: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `Node's permission model does not allow ${what}; start Node with ${flag}`, {
    field,
  })

/** Throws `INVALID_ARGUMENT` unless this thread may start processes. `user` names what needs them. */
export function requireChildPermission(user: string, field: string): void {
  if (isDenied('child')) throw denied(`the child processes that ${user} needs`, '--allow-child-process', field)
}

/** Throws `INVALID_ARGUMENT` unless this thread may use the network. `user` names what needs it. */
export function requireNetPermission(user: string, field: string): void {
  if (isDenied('net')) throw denied(`the sockets that ${user} needs`, '--allow-net', field)
}

/** Throws `INVALID_ARGUMENT` if this thread is under the model, which has no flag that allows syncs. `user` names what needs them. */
export function requireSyncPermission(user: string, field: string, instead: string): void {
  if (process.permission === undefined) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `Node's permission model does not allow the syncs that ${user} needs; ${instead}, or start Node without --permission`,
    { field },
  )
}

/** Throws `INVALID_ARGUMENT` unless this thread may read each file that one of the options in `fields` names. */
export function requireFilePermissions<Field extends string>(
  options: Partial<Record<Field, string | undefined>>,
  fields: readonly Field[],
): void {
  for (const field of fields) {
    const file = options[field]
    // The message omits the path, in case a key was passed in its place.
    if (file !== undefined && isDenied('fs.read', path.resolve(file)))
      throw denied(`this process to read the file of option ${field}`, '--allow-fs-read for that file', field)
  }
}

/** Throws `INVALID_ARGUMENT` unless this thread may read everything in the folder, and with `'write'` also change it. */
export function requireFolderPermission(folder: string, access: 'read' | 'write', field: string): void {
  const contents = path.resolve(folder, '*')
  const lacking = [...new Set(['read', access])].filter((each) => isDenied(`fs.${each}`, contents))
  if (lacking.length === 0) return
  const flags = lacking.map((each) => `--allow-fs-${each}=${shellWord(contents)}`)
  throw denied(`this process to ${lacking.join(' or ')} the files in ${path.dirname(contents)}`, flags.join(' '), field)
}
