// The live diagram: records flow from topics through groups, to other topics, entities or dead letters.

import type { JSX } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { groupNeedsAttention, isStalled, needsAttention } from './attention.js'
import { type Bottleneck, bottlenecksOf, causedBy, isFull, waitOf } from './backpressure.js'
import { compact, counted, duration, percent, rate, visible } from './format.js'
import { BOX_HEIGHT, fit, flowsOf, type Link, largest } from './layout.js'
import { type GroupSummary, type Live, type TopicSummary, useLive, VIEW_OF_KIND } from './live.js'
import { Icon, type IconName, Text, type Tone } from './parts.js'
import { href } from './route.js'
import { compareText } from './table.js'

interface Box {
  id: string
  icon: IconName
  name: string
  figure: string
  detail: string
  tone: Tone
  link: string
  trend?: number[]
}

interface Arrow extends Link {
  isFlowing: boolean
  isFailure?: boolean
}

/** The limits apply only to topics and groups that need no attention. The lists have the rest. */
const TOPICS_MAX = 10
const GROUPS_MAX = 6

const outputsOf = ({ groups = [] }: TopicSummary): string[] =>
  groups.flatMap(({ entities = [], outputs = [] }) => [entities, outputs].flat())

/** The topics whose groups have pending dead letters in this topic. */
const sourcesOf = ({ letters }: TopicSummary): string[] =>
  (letters?.groups ?? []).flatMap(({ topic, count }) => (count > 0 ? [topic] : []))

/** Leaves out the queues that nothing in the diagram leads to or from. They have a table of their own. */
export function topicsInFlow(topics: TopicSummary[]): TopicSummary[] {
  const linked = new Set(topics.flatMap((topic) => [...outputsOf(topic), ...sourcesOf(topic)]))
  return topics.filter(({ name, kind, groups = [] }) => kind !== 'queue' || groups.length > 0 || linked.has(name))
}

/** Every topic that needs attention, with the sources of its dead letters, and the most relevant of the others. */
export function drawnTopics(topics: TopicSummary[]): TopicSummary[] {
  const troubled = topics.filter(needsAttention)
  const required = new Set(troubled.flatMap((topic) => [topic.name, ...sourcesOf(topic)]))
  const [outputs, affected] = [topics, troubled].map((some) => new Set(some.flatMap(outputsOf)))
  const weightOf = (topic: TopicSummary): number => {
    const { name, kind, rate, groups = [] } = topic
    const isNeighbour = affected.has(name) || outputsOf(topic).some((output) => required.has(output))
    return (isNeighbour ? 8 : 0) + (groups.length > 0 || outputs.has(name) || kind !== 'topic' ? 4 : 0) + (rate ? 2 : 0)
  }
  const others = topics.filter(({ name }) => !required.has(name)).sort((one, other) => weightOf(other) - weightOf(one))
  return [...topics.filter(({ name }) => required.has(name)), ...others.slice(0, TOPICS_MAX)].sort((one, other) =>
    compareText(one.name, other.name),
  )
}

function topicBox(
  { name, kind, records, rate: perSecond, letters, reminders, backlog, queue, buffer, error }: TopicSummary,
  history: Live['history'],
): Box {
  const view = VIEW_OF_KIND[kind]
  const trend = history.slice(-30).map(({ topics }) => topics.get(name)?.rate ?? 0)
  const box: Box = {
    id: name,
    icon: view,
    name,
    figure: rate(perSecond),
    detail: records === undefined ? '…' : `${compact(records)} record${records === 1 ? '' : 's'}`,
    tone: 'plain',
    link: href(view, { topic: name }),
    trend,
  }
  if (error !== undefined) return { ...box, detail: 'cannot be read', tone: 'bad' }
  if (kind === 'dead letters')
    return {
      ...box,
      figure: `${letters?.isComplete === false ? '≤ ' : ''}${compact(letters?.pending ?? 0)} pending`,
      detail: 'dead letters',
      tone: letters?.pending ? 'bad' : 'plain',
      trend: [],
    }
  if (kind === 'queue') {
    const { waiting = 0, running = 0, failed = 0 } = queue?.counts ?? {}
    const figure = queue?.isPaused ? 'paused' : `${compact(waiting)} waiting`
    const detail = `${compact(running)} running · ${compact(failed)} failed`
    const tone = needsAttention({ name, kind, queue } as TopicSummary) ? 'warning' : 'plain'
    return queue ? { ...box, figure, detail, tone, trend: [] } : { ...box, figure: '…', detail: 'queue', trend: [] }
  }
  if (buffer !== undefined)
    return { ...box, detail: `buffer · ${percent(buffer.fill)} full`, tone: isFull({ buffer }) ? 'warning' : 'plain' }
  if (isStalled(backlog)) return { ...box, detail: `${compact(backlog.messages)} waiting`, tone: 'bad' }
  if (reminders?.failing) return { ...box, detail: counted(reminders.failing, 'failing reminder'), tone: 'bad' }
  if (reminders?.overdue) return { ...box, detail: counted(reminders.overdue, 'overdue reminder'), tone: 'warning' }
  return kind === 'entities' ? { ...box, detail: `entities · ${counted(reminders?.pending ?? 0, 'reminder')}` } : box
}

function groupBox(topic: string, summary: GroupSummary, history: Live['history'], bottlenecks: Bottleneck[]): Box {
  const { group, lag, lagSeconds = 0, isPaused, retrying, rate: perSecond } = summary
  const lagText = lag === 0 ? 'no lag' : `lag ${compact(lag)} · ${duration(lagSeconds)}`
  const box: Box = {
    ...{ id: `${topic}/${group}`, icon: 'group', name: group, link: href('group', { topic, group }) },
    figure: isPaused ? 'paused' : rate(perSecond),
    detail: retrying > 0 ? `${lagText} · ${compact(retrying)} retrying` : lagText,
    tone: groupNeedsAttention(summary) ? 'warning' : 'plain',
    trend: isPaused
      ? []
      : history
          .slice(-30)
          .map(({ topics }) => topics.get(topic)?.groups?.find((each) => each.group === group)?.rate ?? 0),
  }
  if (waitOf(bottlenecks, topic, group) !== undefined) return { ...box, detail: 'waits for room', tone: 'plain' }
  const held = causedBy(bottlenecks, topic, group)?.stages.length
  if (held === undefined) return box
  return {
    ...box,
    detail: held > 0 ? `holds up ${counted(held, 'stage')}` : 'holds a full buffer',
    tone: perSecond === 0 ? 'bad' : 'warning',
  }
}

function graphOf(topics: TopicSummary[], { history, value }: Live): { boxes: Box[]; arrows: Arrow[] } {
  const boxes = topics.map((topic) => topicBox(topic, history))
  const bottlenecks = bottlenecksOf(value?.topics ?? [])
  const arrows = new Map<string, Arrow>()
  const connect = (arrow: Arrow): void => void arrows.set(`${arrow.from}\n${arrow.to}`, arrow)
  const failing = new Set(
    topics.flatMap(({ letters }) =>
      (letters?.groups ?? []).flatMap(({ topic, group, count }) => (count > 0 ? [`${topic}/${group}`] : [])),
    ),
  )
  for (const { name, groups = [], buffer } of topics) {
    const holder = isFull({ buffer }) ? buffer!.slowestGroup : null
    const troubled = groups.filter(
      (each) => groupNeedsAttention(each) || each.group === holder || failing.has(`${name}/${each.group}`),
    )
    const others = groups.filter((each) => !troubled.includes(each))
    const omitted = others.splice(Math.max(GROUPS_MAX - troubled.length, 0))
    if (omitted.length > 0) {
      const [id, link] = [`${name}/`, href('details', { topic: name })]
      const figure = `+${compact(omitted.length)}`
      boxes.push({ id, icon: 'group', name: 'Other groups', figure, detail: 'none is late', tone: 'plain', link })
      connect({ from: name, to: id, isFlowing: omitted.some(({ rate }) => rate) })
    }
    for (const group of [...troubled, ...others]) {
      const box = groupBox(name, group, history, bottlenecks)
      boxes.push(box)
      connect({ from: name, to: box.id, isFlowing: Boolean(group.rate) })
      for (const to of [group.entities ?? [], group.outputs ?? []].flat())
        connect({ from: box.id, to, isFlowing: Boolean(group.rate) })
    }
  }
  // A stage's outputs include its dead letters, so these arrows come last and replace the plain ones.
  for (const { name, letters, rate } of topics) {
    for (const { topic, group } of letters?.groups ?? []) {
      const isQueue = topics.some((each) => each.name === topic && each.kind === 'queue')
      const from = isQueue ? topic : `${topic}/${group}`
      connect({ from, to: name, isFlowing: Boolean(rate), isFailure: letters!.pending > 0 })
    }
  }
  const ids = new Set(boxes.map(({ id }) => id))
  return { boxes, arrows: [...arrows.values()].filter(({ from, to }) => ids.has(from) && ids.has(to)) }
}

function Trend({ values = [] }: { values?: number[] | undefined }): JSX.Element | null {
  const most = largest(values)
  if (values.length < 2 || most === 0) return null
  const line = values
    .map((value, index) => `${(index * 84) / (values.length - 1)},${22 - (value / most) * 20}`)
    .join(' ')
  return (
    <svg class="trend" viewBox="0 0 84 24" aria-hidden="true">
      <polygon points={`0,24 ${line} 84,24`} />
      <polyline points={line} />
    </svg>
  )
}

/** The flows that need attention come first. */
export function Diagram({ topics }: { topics: TopicSummary[] }): JSX.Element {
  const element = useRef<HTMLDivElement>(null)
  const [room, setRoom] = useState(0)
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => setRoom(Math.floor(contentRect.width)))
    observer.observe(element.current!)
    return () => observer.disconnect()
  }, [])
  const { boxes, arrows } = graphOf(topics, useLive())
  const boxOf = new Map(boxes.map((box) => [box.id, box]))
  const ids = [...boxOf.keys()]
  const shape = JSON.stringify([ids, arrows.map(({ from, to }) => [from, to])])
  const urgencyOf = (ids: string[]): number =>
    largest(ids.map((id) => ['warning', 'bad'].indexOf(boxOf.get(id)!.tone) + 1))
  const flows = useMemo(() => flowsOf(ids, arrows), [shape]).toSorted(
    (one, other) => urgencyOf(other.ids) - urgencyOf(one.ids) || other.ranks - one.ranks,
  )
  const { boxWidth, gap, placed } = fit(flows, room)
  return (
    <div
      ref={element}
      class="diagram"
      style={{ '--box-width': `${boxWidth}px`, '--gap': `${gap}px`, '--box-height': `${BOX_HEIGHT}px` }}
    >
      {room > 0 &&
        flows.map(({ ids, cells }, index) => {
          const { direction, width, height, cornerOf, pathsOf } = placed[index]
          return (
            <div
              key={ids[0]}
              class={`flow ${direction}`}
              style={{ '--width': `${width}px`, '--height': `${height}px` }}
            >
              <svg class="arrows" width={width} height={height} aria-hidden="true">
                {arrows
                  .filter(({ from }) => cells.has(from))
                  .map((arrow) => {
                    const [line, head] = pathsOf(arrow)
                    return (
                      <g
                        key={`${arrow.from} ${arrow.to}`}
                        class={`${arrow.isFailure ? 'bad' : ''} ${arrow.isFlowing ? 'flowing' : ''}`}
                      >
                        <path d={line} />
                        <path class="dots" d={line} />
                        <path class="head" d={head} />
                      </g>
                    )
                  })}
              </svg>
              {ids.map((id) => {
                const { icon, name, figure, detail, tone, link, trend } = boxOf.get(id)!
                const [left, top] = cornerOf(id)
                return (
                  <a
                    key={id}
                    class={`box ${icon} ${tone}`}
                    href={link}
                    title={`${visible(name)}: ${detail}`}
                    style={{ '--left': `${left}px`, '--top': `${top}px` }}
                  >
                    <span class="title">
                      <Icon name={icon} />
                      <Text text={name} />
                    </span>
                    <strong>{figure}</strong>
                    <span class="detail">{detail}</span>
                    <Trend values={trend} />
                  </a>
                )
              })}
            </div>
          )
        })}
    </div>
  )
}
