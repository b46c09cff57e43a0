import type { Engine } from './engine.js'

/** Engines by name, loaded on demand. */
export const ENGINES: Record<string, () => Promise<Engine>> = {
  walrus: async () => (await import('./engines/walrus.js')).engine,
  'walrus-inline': async () => (await import('./engines/walrus.js')).inlineEngine,
  'bare-writes': async () => (await import('./engines/bare-writes.js')).engine,
  'sonic-boom': async () => (await import('./engines/sonic-boom.js')).engine,
  'write-stream': async () => (await import('./engines/write-stream.js')).engine,
  'better-sqlite3': async () => (await import('./engines/better-sqlite3.js')).engine,
  lmdb: async () => (await import('./engines/lmdb.js')).engine,
  'classic-level': async () => (await import('./engines/classic-level.js')).engine,
  hypercore: async () => (await import('./engines/hypercore.js')).engine,
  redis: async () => (await import('./engines/redis.js')).engine,
}
