import { afterAll } from 'vitest'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'

/** A fixture that is created on first use, and cleaned up after the file's last test. */
export function shared<Value>(make: (atEnd: AtEnd) => Promise<Value>): () => Promise<Value> {
  const cleanups: Parameters<AtEnd>[0][] = []
  let made: Promise<Value> | undefined
  afterAll(async () => {
    await made?.catch(() => {})
    for (const clean of cleanups.reverse()) await clean()
  })
  return () => {
    made ??= make((clean) => void cleanups.push(clean))
    return made
  }
}
