// Sanitizes a node's errors before they are sent to a client.

import { basename } from 'node:path'
import type { EncodedError } from '@walrus-log/core'
import type { Caller } from '../security/access.js'

/** The fields in which Walrus errors and system errors name a file. */
const PATH_FIELDS = ['file', 'path', 'dest']

/** Removes stacks. Also hides file paths, unless the caller may operate the cluster. */
export function errorForClient(error: EncodedError, caller: Caller): EncodedError {
  const paths = caller.kind === 'token' && !caller.rights.operate ? pathsOf(error) : []
  const hidePaths = (text: string): string => paths.reduce((rest, path) => rest.replaceAll(path, basename(path)), text)
  const strip = ({ stack: _stack, ...one }: EncodedError): EncodedError => {
    one.message = hidePaths(one.message)
    for (const field of PATH_FIELDS) {
      const path = one.details?.[field]
      if (typeof path === 'string') one.details = { ...one.details, [field]: hidePaths(path) }
    }
    if (one.cause !== undefined) one.cause = strip(one.cause)
    if (one.errors !== undefined) one.errors = one.errors.map(strip)
    return one
  }
  return strip(error)
}

function pathsOf({ details, cause, errors = [] }: EncodedError): string[] {
  const own = PATH_FIELDS.map((field) => details?.[field]).filter((path) => typeof path === 'string')
  return [...own, ...(cause === undefined ? errors : [cause, ...errors]).flatMap(pathsOf)]
}
