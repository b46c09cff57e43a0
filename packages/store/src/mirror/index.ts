export { type Lag, type LateWriter, Mirror, type MirrorEvent, type MirrorOptions } from './mirror.js'
