// The build bundles msgpackr into this module (scripts/build/bundle.mjs), as it does for the actors package.
export { Packr } from 'msgpackr/pack'
