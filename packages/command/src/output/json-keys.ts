// For some values, the command's JSON has a different key than a node's response.

const PRINTED_KEYS = new Map([
  ['certificateExpiresMs', 'certificateExpiresAt'],
  ['copies', 'replicas'],
  ['copiesWanted', 'replicasWanted'],
  ['createdMs', 'createdAt'],
  ['expiresMs', 'expiresAt'],
  ['holder', 'leader'],
])

/** Like `JSON.stringify`, but renames the keys of a node's response. */
export const jsonOfResponse = (response: object): string =>
  JSON.stringify(response, (_key, value: unknown) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [PRINTED_KEYS.get(key) ?? key, inner]))
  })
