// The build puts a copy of msgpackr into this module's own file (scripts/build/bundle.mjs), as into that of the actors.
export { Packr } from 'msgpackr/pack'
