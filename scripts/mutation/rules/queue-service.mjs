// The rules of a queue's service. The invariants are numbered as in packages/actors/src/log/queue/README.md.

import { foundIn } from './world-rule.mjs'

const inSeeds = foundIn('@actors/queue/service-simulation', 'queue service, ').bind(undefined, 'keeps its invariants')
const inScript = foundIn('@actors/queue/service', 'queue service, ')
const inSaves = foundIn('@actors/queue/saves', 'queue service, ')
const SAVED = 'log/queue/service/saved-states'
const inSharedLog = foundIn('shared/simulation/stories', 'queue service, ').bind(undefined, 'jobs return at once')

const [CLEANER, READY, READER, REPLAY, SERVICE, STATE, STORE, WORKERS] = [
  'queue-cleaner',
  'ready-jobs',
  'queue-reader',
  'queue-replay',
  'queue-service',
  'queue-state',
  'queue-store',
  'queue-workers',
].map((name) => `log/queue/service/${name}`)

export const QUEUE_SERVICE_RULES = [
  inScript('while the entry that frees it', 'invariant 1: an id is not new before the entry that frees it', [
    'log/queue/service/verdicts',
    '«store.isSurelyNew(offset)»',
    'true',
  ]),
  inSeeds('invariant 2: only an offered start is answered early', [SERVICE, 'if («take === offered»)', 'true']),
  inScript('a successor honours it', 'invariant 2: a successor assumes that the offer was used', [
    STORE,
    'if («this.#isOpening» && this.offer !== null',
    'false',
  ]),
  inScript('replaces an expired one', 'invariant 2: no offer for a job that replaces another', [
    STORE,
    'slot >= 0 && «!this.hasChanges»',
    'true',
  ]),
  inScript('a tenant at its limit', 'invariant 2: no offer for a full tenant', [
    STATE,
    '=== WAITING && «!this.#ready.isHeld(slot)»',
    'true',
  ]),
  inScript('outcome of an earlier one', 'invariant 3: an outcome counts only for its lease', [
    WORKERS,
    '«state.table.leases.get(job).sequence !== sequence»',
    'false',
  ]),
  inScript('the job that takes its offset', 'invariant 3: an outcome counts only for its job', [
    WORKERS,
    '«isOwn» ? kind',
    'true',
  ]),
  inScript('still listed an earlier run', 'invariant 3: a busy worker lists its jobs again', [
    WORKERS,
    '«++take.ticks >= BUSY_TAKE_TICKS»',
    'false',
  ]),
  inScript('repeated, or out of date', 'invariant 4: a take is granted jobs once', [
    WORKERS,
    '«sequence <= Math.max(worker.grantedAt, worker.wokenAt)»',
    'false',
  ]),
  inScript('repeated, or out of date', 'invariant 4: a repeated take returns no job of its first copy', [
    WORKERS,
    '«leases.get(job).sequence < sequence»',
    'true',
  ]),
  inSeeds('invariant 5: a turn reads the new jobs first', [STORE, 'if («this.seen >= end» ||', 'this.seen + 1 >= end']),
  inSeeds('invariant 6: cleaning copies a job that was copied before', [
    CLEANER,
    '«row[ROW_COPY] !== undefined» && isAt',
    'false',
  ]),
  inSeeds('invariant 6: a trim waits for a sync', [STORE, 'append(batch, «trims»)', 'false']),
  inScript('does not pass for no result', 'invariant 6: a copy remembers a damaged result', [
    CLEANER,
    '?? «LOST_NOTE»',
    'null',
  ]),
  inSeeds('a replay drops duplicates', [REPLAY, '«removed.concat(duplicates)»', 'removed']),
  inScript('each prefix of a checkpoint', 'a checkpoint ends with the leases', [
    STORE,
    'of «table.leases.keys()»',
    '[]',
  ]),
  inScript('of a checkpoint loses nothing', 'a damaged checkpoint is replaced by the whole log', [
    REPLAY,
    'return «replay.damage.length > 0»',
    'false',
  ]),
  inScript('lives too briefly', 'a new service trims what earlier ones have cleaned', [
    CLEANER,
    'if («this.cleanedTo > log.first»)',
    'false',
  ]),
  inScript('a reader keeps a failed job', "a reader checks its guesses against the service's", [
    READER,
    'known.duplicates.has(job) === isDuplicate : «known.entryAt === entryAt»',
    'true',
  ]),
  inSeeds('the concurrency holds', [STATE, '«this.counts[RUNNING] < concurrency»', 'true']),
  inSeeds("a tenant's concurrency holds", [READY, '«running >= this.#perTenant»', 'false']),
  inSeeds('the rate holds', [STATE, '«nowMs >= (this.#rate?.nextMs ?? 0)»', 'true']),
  inSeeds('the highest priority goes first', [READY, '«line.priority > best.priority»', 'false']),
  inSeeds('tenants take turns', [READY, '«starts» && this.#turns.set', 'false']),
  inSharedLog("a dead process's jobs return at once", [WORKERS, 'if («worker.process === process»)', 'false']),
  inSharedLog('survivors of a takeover keep their jobs', [
    WORKERS,
    'if («port.isGone(worker.id, worker.process)»)',
    'true',
  ]),
  inSaves('saved states are fenced', 'a save needs the lease', [SAVED, '«lease.sequence !== sequence»', 'false']),
  inSaves('ignores a late repeat', 'a late save restores no older state', [
    SAVED,
    'if («number <= lease.saves»)',
    'false',
  ]),
  inSaves('saved states are fenced', 'a failure keeps the saved state', [
    STATE,
    'if («this.table.saving.has(number)»)',
    'false',
  ]),
  inSaves('saved states are fenced', 'a checkpoint lists the jobs with saved states', [
    'log/queue/service/job-table',
    'for (const job of «saving»)',
    '[]',
  ]),
  inSaves('while cleaning is behind', 'saves wait for cleaning on a full disk', [
    'log/queue/service/request-bytes',
    "'save' && «cleaner.isBehind»",
    'false',
  ]),
]
