import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { DeadLetter, Walrus } from '#actors/index.js'
import { openInlineLog } from '../log/fixture.js'
import { notingProgram } from '../system/noting-program.js'
import { collectWarnings, fill, recordsOf } from '../transaction/support.js'

export const ONCE = { follow: false }
export const ISOLATED = { isolation: 'process' } as const

const ADDON = `
  #include <stdlib.h>
  #include <string.h>
  #include <sys/resource.h>
  #include <unistd.h>
  typedef void *(*callback)(void *, void *);
  int napi_set_named_property(void *, void *, const char *, void *);
  int napi_create_function(void *, const char *, size_t, callback, void *, void **);
  static void *segfault(void *env, void *info) { *(volatile int *)0 = 1; return 0; }
  static void *hang(void *env, void *info) { for (;;) sleep(1); }
  static void *volatile kept;
  static void *leak(void *env, void *info) { kept = memset(malloc(300 << 20), 1, 300 << 20); return hang(env, info); }
  void *napi_register_module_v1(void *env, void *exports) {
    const char *names[] = { "segfault", "hang", "leak" };
    callback calls[] = { segfault, hang, leak };
    setrlimit(RLIMIT_CORE, &(struct rlimit){ 0, 0 });
    for (int at = 0; at < 3; at++) {
      void *function;
      napi_create_function(env, names[at], strlen(names[at]), calls[at], 0, &function);
      napi_set_named_property(env, exports, names[at], function);
    }
    return exports;
  }`

/** Lets a module call `segfault`, `hang` and `leak` of `native`. Call `buildAddon` with its URL. */
export const NATIVE = `const native = createRequire(import.meta.url)('./addon.node')`

export function buildAddon(module: URL): void {
  const file = fileURLToPath(new URL('./addon.node', module))
  execFileSync('cc', ['-shared', '-fPIC', '-x', 'c', '-o', file, '-'], { input: ADDON })
}

/** A module's code that opens the topic `out`. */
export const OUT = `
  let out
  export async function onStart({ walrus }) { out = await walrus.topic('out') }`

/** A log with the numbers below `count` in the topic `in`, and a module that can call `note`. */
export async function open(source: string, count = 0) {
  const warnings = collectWarnings()
  const walrus = await openInlineLog(undefined, { actors: { polling: false } })
  const topic = await fill(walrus, 'in', count, 1)
  const out = await walrus.topic<number>('out', { codec: 'json' })
  const queue = await walrus.queue('jobs')
  const result = async (input: unknown) => queue.result((await queue.add(input)).id)
  return { walrus, topic, out, queue, result, warnings, ...notingProgram(source) }
}

/** The dead letters' errors, by their values. */
export async function lettersOf(walrus: Walrus): Promise<Record<string, string>> {
  const letters = await recordsOf(await walrus.topic<number>('dead'))
  return Object.fromEntries(
    letters.map(({ value, headers }) => [value, (headers!['walrus-dead-letter'] as DeadLetter).error]),
  )
}

/** A process whose parent is gone may stay a zombie. */
export function isAlive(pid: string): boolean {
  try {
    return !/\) [ZX] /.test(fs.readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}
