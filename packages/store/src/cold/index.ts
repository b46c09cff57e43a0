export type { BlockSource } from './blocks.js'
export { ColdReads, type ColdReadsOptions } from './cold-reads.js'
export { StubFileSystem } from './stub-file-system.js'
