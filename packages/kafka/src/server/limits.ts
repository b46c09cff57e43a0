const KIB = 1024
const MIB = 1024 * KIB

export interface Limits {
  /** Limit on connections. At the limit, the oldest unauthenticated connection is closed, which may be the new one. */
  readonly connectionsMax: number
  readonly requestBytesMax: number
  /** Limit on the request size before authentication. A connection may always buffer this much, so heartbeats never wait for memory. */
  readonly smallRequestBytesMax: number
  /** Reading pauses once a connection has this many bytes of unanswered requests, unless its only request is still incomplete. */
  readonly connectionBytesMax: number
  /** Limit on unanswered request bytes across all connections. One connection at a time may exceed it to complete a request. */
  readonly bufferedBytesMax: number
  /** Limit on unread response bytes across all connections. See `UnreadAnswers`. */
  readonly unreadBytesMax: number
  /** Limit on in-flight Produce requests per connection. */
  readonly producesMax: number
  readonly authenticateMs: number
  /** How long a connection may be silent with no request running. */
  readonly idleMs: number
  /** How long a connection may stall in the middle of a request, holding memory. Also limits how long it may exceed `bufferedBytesMax`. */
  readonly stalledMs: number
  /** How long a closing connection has to receive its last responses. */
  readonly closeMs: number
}

/** `requestBytesMax` and `idleMs` are Kafka's defaults. */
export const DEFAULT_LIMITS: Limits = {
  connectionsMax: 1000,
  requestBytesMax: 100 * MIB,
  smallRequestBytesMax: 64 * KIB,
  connectionBytesMax: 16 * MIB,
  bufferedBytesMax: 256 * MIB,
  unreadBytesMax: 256 * MIB,
  producesMax: 1024,
  authenticateMs: 10_000,
  idleMs: 600_000,
  stalledMs: 30_000,
  closeMs: 2000,
}
