/** What comlink posts. A request has an id, which its answer names. */
export interface WireMessage {
  id?: string
  type: string
  /** Of the handler in comlink's table that has made the value. */
  name?: string
  value?: unknown
  /** From the object to what is meant of it. */
  path?: string[]
  argumentList?: WireValue[]
}

export interface WireValue {
  type: string
  name?: string
  value?: unknown
}
