// Warns that a tiered node's folder is not a complete log, although it looks like one: its older records are in the cluster's object store.

import path from 'node:path'
import { NodeFileSystem, nodeFolderOf, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { directoryFlags, placeFlags } from '../options/hints.js'
import type { Output } from '../output/output.js'

/** Subcommands that need no notice, because they read the store themselves, refuse such a folder, or work only on its local files. */
const UNAFFECTED = ['backup', 'restore', 'adopt', 'trim']

function noticeOf({ dir, namespace, cluster }: Partial<CommonOptions>): string | undefined {
  if (dir === undefined || cluster !== undefined) return undefined
  const directory = path.resolve(dir, namespace ?? 'default')
  const url = nodeFolderOf(new NodeFileSystem(), directory)?.storeUrl
  return url && `${directory} belongs to a node whose older records may be only in the object store ${url}`
}

export function warnOfTier(subcommand: string, options: Partial<CommonOptions>, stderr: Output): void {
  const notice = UNAFFECTED.includes(subcommand) ? undefined : noticeOf(options)
  if (notice === undefined) return
  stderr.line(
    `warning: ${notice}. This command sees only the node's files; 'walrus backup TARGET${placeFlags(options)}' copies both into a complete log`,
  )
}

export function refuseTier(options: Partial<CommonOptions>): void {
  const notice = noticeOf(options)
  if (notice === undefined) return
  const message = `${notice}; copy the whole log with 'walrus backup TARGET${directoryFlags(options)}', and use that copy`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
}
