// Formats tokens and their rights. Pure.

import type { Rights } from '@walrus-log/cluster/internal/security/access.js'
import type { TokenListing } from '@walrus-log/cluster/internal/security/token-entries.js'
import type { Output } from '../output/output.js'
import { renderTable } from '../output/table.js'

/** Formats rights as the flags that grant them. Empty if there are no rights. */
export function rightsText(rights: Rights): string {
  const quoted = (pattern: string): string => (pattern.endsWith('*') ? `'${pattern}'` : pattern)
  return [
    ...(['produce', 'consume', 'admin', 'group'] as const).flatMap((right) =>
      rights[right].map((pattern) => `--${right} ${quoted(pattern)}`),
    ),
    ...(rights.askOnly ?? []).map((type) => `--ask-only ${type}`),
    ...(['monitor', 'operate'] as const).filter((right) => rights[right]).map((right) => `--${right}`),
  ].join(' ')
}

const timeText = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')

/** Formats a table with one row per token. A name that has no token also gets a row. */
export function tokensText(
  names: readonly TokenListing[],
  nowMs: number,
  output: Pick<Output, 'colours' | 'columns' | 'escaped'>,
): string {
  if (names.length === 0) return 'there are no tokens'
  const rows = names.flatMap(({ name, rights, createdMs, tokens }) => {
    const granted = rightsText(rights) || 'none'
    if (tokens.length === 0) return [[name, 'no token', timeText(createdMs), '', granted]]
    return tokens.map(({ keyId, createdMs, expiresMs }) => {
      const expires = expiresMs === null ? 'never' : timeText(expiresMs) + (expiresMs <= nowMs ? ' (expired)' : '')
      return [name, keyId, timeText(createdMs), expires, granted]
    })
  })
  // Escape the cells, because anyone can create tokens before a cluster is secured.
  const escaped = rows.map((row) => row.map((cell) => output.escaped(cell)))
  return renderTable(['name', 'key', 'created', 'expires', 'rights'], escaped, output)
}
