import type * as msgpackr from 'msgpackr'
import * as packing from 'msgpackr/pack'
import * as unpacking from 'msgpackr/unpack'

// A private copy of msgpackr, which the build inlines into this module (scripts/build/bundle.mjs). msgpackr has one global list of
// extensions, so a shared copy would let ours override the application's.

type Extractor = (from: number, to: number, memory: ArrayBufferLike) => unknown

export const { addExtension, Packr } = packing as unknown as typeof msgpackr
export const { Unpackr, setExtractor } = unpacking as unknown as typeof msgpackr & {
  setExtractor(extractor: Extractor): void
}
