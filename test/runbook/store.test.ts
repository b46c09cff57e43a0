import path from 'node:path'
import { expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { advice } from './advice.js'
import { onClusters, TIERED } from './cluster.js'
import { onHosts } from './host.js'
import { row } from './pages.js'
import type { Application, Site } from './site.js'

const unavailable = row('`STORE_UNAVAILABLE`')
const damagedObject = row('`SEGMENT_CORRUPT` names an object')

const checkOf = (url: string): string => unavailable.command('walrus store check').replace('URL', url)
/** A short lease, so that the next host does not wait 30 s for it to expire. */
const SHORT_LEASE = { leaseMs: 1000 }
const STANDBY = { lockWaitMs: 600_000 }

/** Damages the trip at offset 2,300 in every object that contains it. Returns a function that restores the undamaged objects. */
function damageObjects({ bucket }: Site): () => void {
  const value = 'trip 2300'
  const earlier = [...bucket.objects].filter(([, bytes]) => bytes.includes(value))
  expect(earlier).not.toEqual([])
  for (const [key, bytes] of earlier) {
    const position = bytes.indexOf(value)
    bucket.objects.set(key, Buffer.from(bytes).fill('#', position, position + value.length))
  }
  return () => {
    for (const [key, bytes] of earlier) bucket.objects.set(key, bytes)
  }
}

const expectCorrupt = (application: Application): Promise<void> =>
  expect(application.call('read', 'trips')).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })

onHosts(
  (procedure) => {
    procedure([unavailable], 'records stay on disk during a store outage', async (host) => {
      const { site } = host
      await site.run(checkOf(host.url))
      await host.application.expectLedger()
      site.bucket.isDown = true
      await host.application.call('appendTrips', 1500)
      await host.application.kill()
      const [check] = await Promise.all([
        site.run(checkOf(host.url), 1),
        expect(host.start({}, { timeoutMs: 1000 })).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' }),
      ])
      expect(check.stdout + check.stderr).toContain('503')
      site.bucket.isDown = false
      await (await host.start()).expectIntact()
    })

    procedure([], 'the advised commands check an endpoint, and make a copy that can be adopted', async (host) => {
      const { site } = host
      await host.application.stop()
      site.bucket.isOtherService = true
      const { stderr } = await site.run(`walrus topics --dir ${host.url}`, 1)
      const check = advice('store/s3/diagnosis.ts', 'store check', stderr, { URL: host.url })
      await site.run(check, 1)
      site.bucket.isOtherService = false
      await site.run(check)

      const refused = await site.run('walrus cluster adopt', 2)
      await site.run(advice('command/log/mirrored-log.ts', 'backup', refused.stderr, { TARGET: 'local' }))
      await site.run('walrus cluster adopt --dir local')
      await (await host.start()).expectLedger()
    })

    procedure([], 'uploads go on once the topic is trimmed past a damaged segment', async (host) => {
      const { site } = host
      site.isSpent = true
      await host.application.expectLedger()
      site.bucket.isDown = true
      await host.application.call('appendTrips', 3000)
      await host.application.kill()
      const [damaged, next] = site.files('data/default/trips/0', /\.log$/).slice(-3)
      site.damage(damaged, 'trip ')
      site.bucket.isDown = false
      const application = await host.start()
      await until('the upload fails', async () => application.output.includes('walrus verify'))
      await application.kill()
      const verify = advice('store/mirror/local-segment.ts', 'verify', application.output)
      expect((await site.run(verify, 1)).stdout).toContain(damaged)
      expect((await site.run(`${verify} --repair skip`, 2)).stderr).toContain('trim the topic past the damage')
      const offset = Number(path.basename(next, '.log'))
      await site.run(`walrus trim trips --before ${offset}`)
      site.forgetTrips(0, offset)
      await (await host.start()).call('stored')
      await host.application.expectRecords('trips')
    })

    procedure([row('A host with an')], 'an empty directory restores the log of a lost host', async (host) => {
      const { site } = host
      await host.application.stop()
      await (await host.start({}, SHORT_LEASE)).work()
      await host.application.call('stored')
      await host.application.kill()
      site.shell('rm -r data')
      // The first restore is interrupted.
      const interrupted = site.application(
        { dir: './data', options: { store: host.url } },
        { WALRUS_TEST_KILL_AT: 'trips/0/0*10000' },
      )
      await expect(interrupted).rejects.toThrow('the application has ended')
      await (await host.start()).expectIntact()
    })

    procedure(
      [row('A host with an')],
      'a copy of the directory is locked out while the original runs',
      async (host) => {
        const { site } = host
        await host.application.stop()
        site.shell('cp -a data twin')
        await host.start()
        let isAnswered = false
        const refusal = host.open('./twin').catch((error) => error)
        void refusal.then(() => (isAnswered = true))
        while (!isAnswered) {
          await host.application.call('appendTrips', 1)
          await host.application.call('stored')
        }
        expect(await refusal).toMatchObject({ code: 'LOCKED' })
        await host.application.expectIntact()
      },
    )

    procedure(
      [row('`STORE_FENCED`')],
      'a fenced host becomes a standby, and later takes the log back',
      async (host) => {
        const { site } = host
        await host.application.stop()
        const frozen = await host.start({}, SHORT_LEASE)
        await frozen.work()
        await frozen.call('stored')
        frozen.child.kill('SIGSTOP')
        const other = await host.open('./second', STANDBY)
        await other.expectIntact()
        frozen.child.kill('SIGCONT')
        await until('the first host notices', async () => frozen.output.includes('store-fenced'))
        await expect(frozen.call('appendTrips', 1)).rejects.toMatchObject({ code: 'STORE_FENCED' })
        await frozen.kill()

        const standby = host.start(STANDBY)
        await other.work()
        await other.stop()
        await (await standby).expectIntact()
        expect(site.files('data').filter((file) => file.includes('/.aside-'))).not.toEqual([])
      },
    )

    procedure([damagedObject], 'a damaged object is restored, or trimmed away', async (host) => {
      const { site } = host
      site.isSpent = true
      await host.application.work()
      await host.application.stop()
      const restore = damageObjects(site)
      await expectCorrupt(await host.start())
      restore()
      await host.application.expectIntact()

      await host.application.stop()
      damageObjects(site)
      await site.run('walrus verify --dir ./data', 1)
      await site.run('walrus trim trips --before 3000 --dir ./data')
      await site.run('walrus verify --dir ./data')
      site.forgetTrips(0, 3000)
      await (await host.start()).expectIntact()
    })
  },
  [true],
)

onClusters(
  (procedure) => {
    procedure([damagedObject], 'a damaged object of the tier is restored, or trimmed away', async (nodes) => {
      const { site } = nodes
      const restore = damageObjects(site)
      await expectCorrupt(await nodes.application())
      restore()
      await nodes.expectIntact()

      // Restart the nodes, because they cache the objects that they have read.
      await nodes.stopApplication()
      await nodes.stop(1, 2, 3)
      damageObjects(site)
      await nodes.start(1, 2, 3)
      await expectCorrupt(await nodes.application())
      await nodes.run('walrus trim trips --before 3000')
      site.forgetTrips(0, 3000)
      await nodes.expectIntact()
    })

    procedure([unavailable], 'nodes offload no new records during a store outage', async (nodes) => {
      const { site } = nodes
      await nodes.work()
      const end = site.tripsEnd
      site.bucket.isDown = true
      await (await nodes.application()).call('appendTrips', 15_000)
      await site.run(checkOf(nodes.store), 1)
      expect(Math.max(...[1, 2, 3].map((id) => nodes.firstTripOn(id)))).toBeLessThanOrEqual(end)
      site.bucket.isDown = false
      await nodes.untilUploaded(end)
      await nodes.expectIntact()
    })
  },
  [TIERED],
)
