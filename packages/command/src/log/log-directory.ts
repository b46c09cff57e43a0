// Finds the existing log specified by `--dir` and `--namespace`, without creating one.

import { existsSync, readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { checkName, LOCK_FILE, shellWord, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'

const NAMESPACE_DEFAULT = 'default'

/** Whether `dir` is a URL, even a mistyped one, which must not become a folder name. A single letter before the colon is a Windows drive. */
export const isUrl = (dir: string): boolean => /^(s3:|[a-z][a-z0-9+.-]+:\/\/)/i.test(dir)

/** Rejects an unsupported URL. The message does not quote the URL, which may contain a password. */
export function refuseOtherUrl(dir: string): void {
  if (!isUrl(dir) || /^s3:\/\//i.test(dir)) return
  throw refused('dir', "--dir takes a directory or s3://bucket/prefix; put a store's address into AWS_ENDPOINT_URL")
}

/** The directory specified by `--dir` and `--namespace`, whether or not it exists. */
export function logDirectory({ dir, namespace = NAMESPACE_DEFAULT }: CommonOptions): string {
  checkName('namespace', namespace)
  return path.resolve(dir, namespace)
}

/**
 * Returns the directory specified by `--dir` and `--namespace`. If it does not exist, throws `INVALID_ARGUMENT` and lists the namespaces
 * that do, because opening a missing log would create it.
 */
export function existingLogDirectory(options: CommonOptions): string {
  const { dir, namespace = NAMESPACE_DEFAULT } = options
  const directory = logDirectory(options)
  if (isDirectory(directory)) return directory
  if (isLog(dir)) {
    const full = path.resolve(dir)
    const flags = `--dir ${shellWord(path.dirname(full))} --namespace ${shellWord(path.basename(full))}`
    throw refused('dir', `${dir} is a namespace itself; use its parent directory: ${flags}`)
  }
  const namespaces = isDirectory(dir) ? readdirSync(dir).filter((name) => isLog(path.join(dir, name))) : []
  if (namespaces.length === 0) throw refused('dir', `there is no log in ${dir}; pass the log's directory as --dir`)
  throw refused(
    'namespace',
    `there is no namespace ${JSON.stringify(namespace)} in ${dir}; choose one with --namespace; there are: ${namespaces.sort().join(', ')}`,
  )
}

function isDirectory(file: string): boolean {
  return existsSync(file) && statSync(file).isDirectory()
}

/** Checks for the lock file, which is the first file that opening a log creates. */
function isLog(directory: string): boolean {
  return existsSync(path.join(directory, LOCK_FILE))
}

function refused(field: string, message: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', message, { field })
}
