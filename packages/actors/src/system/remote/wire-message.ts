/** A comlink message. A reply carries the id of its request. */
export interface WireMessage {
  id?: string
  type: string
  /** The name of the transfer handler that serialized the value. */
  name?: string
  value?: unknown
  /** The property path from the exposed object to the target. */
  path?: string[]
  argumentList?: WireValue[]
}

export interface WireValue {
  type: string
  name?: string
  value?: unknown
}
