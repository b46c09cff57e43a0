// Parses, formats and classifies `HOST:PORT` addresses.

/** Formats as `HOST:PORT`, the form that flags accept. */
export const nameOf = ({ host, port }: { host: string; port: number }): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`

/** Parses `HOST:PORT`, where an IPv6 address is in brackets. Returns undefined if the text is malformed. */
export function addressOf(text: string): { host: string; port: number } | undefined {
  const [, bracketed, plain, port] = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(text) ?? []
  if (port === undefined || Number(port) < 1 || Number(port) > 65_535) return undefined
  return { host: bracketed ?? plain, port: Number(port) }
}

/** Whether the address can be listened on, but not connected to. */
export const isWildcard = (host: string): boolean => ['0.0.0.0', '::', ''].includes(host)
