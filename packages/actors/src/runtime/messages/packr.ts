import type * as msgpackr from 'msgpackr'
import * as packing from 'msgpackr/pack'
import * as unpacking from 'msgpackr/unpack'

// A copy of msgpackr that is the log's own: the build puts it into this module's file (scripts/build/bundle.mjs). msgpackr has one list of
// extensions for the process, and an application that uses it too would lose the types of ours.

type Extractor = (from: number, to: number, memory: ArrayBufferLike) => unknown

export const { addExtension, Packr } = packing as unknown as typeof msgpackr
export const { Unpackr, setExtractor } = unpacking as unknown as typeof msgpackr & {
  setExtractor(extractor: Extractor): void
}
