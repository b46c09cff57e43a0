// msgpackr has one global list of extensions. It is bundled, because a shared copy would let ours override the application's. These two paths
// leave out its native addon, which native-unpacking.ts loads where it pays.

export { addExtension, Packr } from 'msgpackr/pack'
export { setExtractor, Unpackr } from 'msgpackr/unpack'
