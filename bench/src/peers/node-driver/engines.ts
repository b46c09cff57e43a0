import type { Engine } from './engine.js'

/** Engines by name, loaded on demand. */
export const ENGINES: Record<string, () => Promise<Engine>> = {
  walrus: async () => (await import('./engines/walrus.js')).engine,
  'walrus-inline': async () => (await import('./engines/walrus.js')).inlineEngine,
  'write-stream': async () => (await import('./engines/write-stream.js')).engine,
  'better-sqlite3': async () => (await import('./engines/better-sqlite3.js')).engine,
}
