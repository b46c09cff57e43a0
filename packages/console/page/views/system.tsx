// The process with its threads and actors, the store's lag, and a cluster's nodes and replicas.

import type { JSX } from 'preact'
import { type OutputOf, useCall } from '../calls.js'
import { count, counted, duration, size } from '../format.js'
import { useLive } from '../live.js'
import { Await, Badge, Card, Figures, Heading, Note, Table, Text } from '../parts.js'

type Own = NonNullable<OutputOf<'process'>['own']>

export const ProcessView = (): JSX.Element => (
  <>
    <Heading title="Process" />
    <Await of={useCall('process', {}, 3000)}>
      {({ published, own }) => {
        const { pid, node, writers = [] } = own ?? published ?? {}
        const { store } = published ?? {}
        return (
          <>
            {pid !== undefined && (
              <Figures
                figures={[
                  ['Process', String(pid)],
                  ['Node', node!],
                  own && ['Actors', count(own.threads.reduce((sum, { actors }) => sum + actors, 0))],
                ]}
              />
            )}
            {store && (
              <Card title="Object store">
                <dl class="facts">
                  <dt>Lag</dt>
                  <dd>
                    {duration(store.lagSeconds)}, {size(store.lagBytes)}
                  </dd>
                  <dt>Requests</dt>
                  <dd>
                    {Object.entries(store.requests)
                      .map(([method, each]) => `${count(each)} ${method.toUpperCase()}`)
                      .join(', ')}
                  </dd>
                </dl>
              </Card>
            )}
            <Card title="Writers">
              <Table
                isComplete
                head={['Writer', '#Records', '#Bytes', '#Syncs', '#Median latency', '#p99 latency']}
                empty="No writer is running."
                rows={writers.map(({ writer, records, bytes, syncs, ackLatencyMs: { p50, p99 } }) => [
                  ...[
                    writer,
                    count(records),
                    size(bytes),
                    count(syncs),
                    `${p50.toFixed(1)} ms`,
                    `${p99.toFixed(1)} ms`,
                  ],
                ])}
              />
            </Card>
            {own ? (
              <Actors own={own} />
            ) : (
              <Card title="Threads and actors">
                <Note>These are only known while the application runs, and has called listenConsole.</Note>
              </Card>
            )}
          </>
        )
      }}
    </Await>
  </>
)

const Children = ({
  processes,
}: {
  processes: (Own['threads'][number]['processes'][number] & { thread: number })[]
}): JSX.Element | null =>
  processes.length === 0 ? null : (
    <Card title="Child processes">
      <Table
        isComplete
        head={['#Process', '*Handler', '#Thread', 'State', '#Calls']}
        empty=""
        rows={processes.map(({ pid, handler, thread, state, calls }) => [
          pid,
          <Text key="handler" text={handler} />,
          ...[thread, state, count(calls)],
        ])}
      />
    </Card>
  )

const Actors = ({ own: { threads, actors } }: { own: Own }): JSX.Element => (
  <>
    <Card title="Threads">
      <Table
        isComplete
        head={['#Thread', '*Name', 'Kind', '#Actors', '#Messages', '#Busy', '#Open asks']}
        empty=""
        rows={threads.map(({ thread, name, kind, isSilent, actors, handled, busyMs, asksInFlight }) => [
          thread,
          <>
            <Text text={name} /> {isSilent && <Badge tone="bad">does not answer</Badge>}
          </>,
          ...[kind, count(actors), count(handled), duration(busyMs / 1000), count(asksInFlight)],
        ])}
      />
    </Card>
    <Children
      processes={threads.flatMap(({ thread, processes = [] }) => processes.map((each) => ({ ...each, thread })))}
    />
    <Card title="Actors" aside="of each parent, the 20 children with the fullest mailboxes">
      <Table
        head={['*Actor', '#Thread', 'State', '#Mailbox', '#Messages', '#Restarts']}
        empty="No actor is running."
        rows={actors.map(({ name, path, depth, thread, state, mailbox, handled, restarts }) => [
          <span key="name" title={path} class="nested" style={{ '--depth': depth }}>
            <Text text={name} />
          </span>,
          thread < 0 ? 'log' : thread,
          <Badge key="state" tone={state === 'running' ? 'good' : 'warning'}>
            {state}
          </Badge>,
          ...[mailbox, handled, restarts].map(count),
        ])}
      />
    </Card>
  </>
)

const PARTITIONS_SHOWN = 200

export function ClusterView(): JSX.Element {
  return (
    <>
      <Heading title="Cluster" />
      <Await of={useLive().cluster}>
        {(cluster) => {
          if (cluster === null)
            return (
              <Card>
                <Note>This log is on one host.</Note>
              </Card>
            )
          const partitions = cluster.topics.flatMap(({ name, partitions }) =>
            partitions.map((each) => ({ ...each, name })),
          )
          const gone = cluster.nodes.filter(({ state }) => state === 'gone').map(({ id }) => id)
          const isHealthy = ({ next, behind, replicas }: (typeof partitions)[number]): boolean =>
            next !== null && behind.length === 0 && !replicas.some((id) => gone.includes(id))
          const degraded = partitions.filter((each) => !isHealthy(each))
          return (
            <>
              <Figures
                figures={[
                  [
                    'Nodes up',
                    `${cluster.nodes.length - gone.length} of ${cluster.nodes.length}`,
                    gone.length > 0 && 'bad',
                  ],
                  ['Majority', cluster.hasMajority ? 'yes' : 'no', !cluster.hasMajority && 'bad'],
                  ['Partitions', count(partitions.length)],
                  ['Degraded', count(degraded.length), degraded.length > 0 && 'warning'],
                ]}
              />
              <Card title="Nodes">
                <Table
                  isComplete
                  head={['Node', '*Address', 'State', 'Metadata', 'Zone', '#Leads', '#Replicas']}
                  empty=""
                  rows={cluster.nodes.map(({ id, address, state, isLeader, isVoter, zone }) => [
                    id,
                    <span key="address" class="mono">
                      <Text text={address} />
                    </span>,
                    <Badge key="state" tone={state === 'up' ? 'good' : state === 'gone' ? 'bad' : 'warning'}>
                      {state}
                    </Badge>,
                    isLeader ? 'leader' : isVoter ? 'voter' : 'learner',
                    <Text key="zone" text={zone ?? '–'} />,
                    count(partitions.filter(({ leader }) => leader === id).length),
                    count(partitions.filter(({ replicas }) => replicas.includes(id)).length),
                  ])}
                />
              </Card>
              <Card title="Partitions">
                <Table
                  isComplete
                  head={['*Partition', '#Leader', 'Replicas', '#Next offset']}
                  empty="There are no partitions yet."
                  rowsAtOnce={PARTITIONS_SHOWN}
                  rows={[...degraded, ...partitions.filter(isHealthy)].map(
                    ({ name, partition, leader, replicas, behind, lags, next }) => [
                      `${name}/${partition}`,
                      leader,
                      <span key="replicas" class="line">
                        {replicas.map((id) => (
                          <Badge key={id} tone={gone.includes(id) ? 'bad' : behind.includes(id) ? 'warning' : 'good'}>
                            {id}
                            {gone.includes(id)
                              ? ': gone'
                              : behind.includes(id) &&
                                `: ${lags[id] ? `lacks ${counted(lags[id], 'record')}` : 'behind'}`}
                          </Badge>
                        ))}
                      </span>,
                      next === null ? 'no answer' : count(next),
                    ],
                  )}
                />
              </Card>
            </>
          )
        }}
      </Await>
    </>
  )
}
