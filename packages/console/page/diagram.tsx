// The live diagram: records flow from topics through groups, to other topics, entities or dead letters.

import { Graph, layout } from '@dagrejs/dagre'
import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { isStalled, LATE_SECONDS } from './attention.js'
import { compact, counted, duration, rate } from './format.js'
import { type GroupSummary, type Live, type TopicSummary, useLive, VIEW_OF_KIND } from './live.js'
import { Icon, type IconName, Text, type Tone } from './parts.js'
import { href } from './route.js'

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

interface Arrow {
  from: string
  to: string
  isFlowing: boolean
  isFailure?: boolean
}

const [WIDTH, HEIGHT] = [260, 80]
/** More would be unreadable. The list of topics has the rest. */
const TOPICS_MAX = 10
const GROUPS_MAX = 6

function weightOf(
  { kind, rate, groups = [], letters, reminders, backlog, error }: TopicSummary,
  isOutput: boolean,
): number {
  const isTroubled =
    error ||
    letters?.pending ||
    reminders?.failing ||
    isStalled(backlog) ||
    groups.some(({ isPaused, lagSeconds = 0 }) => isPaused || lagSeconds > LATE_SECONDS)
  return (isTroubled ? 8 : 0) + (groups.length > 0 || isOutput || kind !== 'topic' ? 4 : 0) + (rate ? 2 : 0)
}

export function drawnTopics(topics: TopicSummary[]): TopicSummary[] {
  const outputs = new Set(topics.flatMap(({ groups = [] }) => groups.flatMap(({ outputs = [] }) => outputs)))
  return topics
    .toSorted((one, other) => weightOf(other, outputs.has(other.name)) - weightOf(one, outputs.has(one.name)))
    .slice(0, TOPICS_MAX)
    .sort((one, other) => one.name.localeCompare(other.name))
}

function topicBox(
  { name, kind, records = 0, rate: perSecond, letters, reminders, backlog, error }: TopicSummary,
  history: Live['history'],
): Box {
  const view = VIEW_OF_KIND[kind]
  const trend = history.slice(-30).map(({ topics }) => topics.get(name)?.rate ?? 0)
  const box: Box = {
    id: name,
    icon: view,
    name,
    figure: rate(perSecond),
    detail: `${compact(records)} record${records === 1 ? '' : 's'}`,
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
  if (isStalled(backlog)) return { ...box, detail: `${compact(backlog.messages)} waiting`, tone: 'bad' }
  if (reminders?.failing) return { ...box, detail: counted(reminders.failing, 'failing reminder'), tone: 'bad' }
  return kind === 'entities' ? { ...box, detail: `entities · ${counted(reminders?.pending ?? 0, 'reminder')}` } : box
}

function groupBox(
  topic: string,
  { group, lag, lagSeconds = 0, isPaused, retrying, rate: perSecond }: GroupSummary,
  history: Live['history'],
): Box {
  const lagText = lag === 0 ? 'no lag' : `lag ${compact(lag)} · ${duration(lagSeconds)}`
  return {
    ...{ id: `${topic}/${group}`, icon: 'group', name: group, link: href('group', { topic, group }) },
    figure: isPaused ? 'paused' : rate(perSecond),
    detail: retrying > 0 ? `${lagText} · ${compact(retrying)} retrying` : lagText,
    tone: isPaused || retrying > 0 || lagSeconds > LATE_SECONDS ? 'warning' : 'plain',
    trend: isPaused
      ? []
      : history
          .slice(-30)
          .map(({ topics }) => topics.get(topic)?.groups?.find((each) => each.group === group)?.rate ?? 0),
  }
}

function graphOf(topics: TopicSummary[], history: Live['history']): { boxes: Box[]; arrows: Arrow[] } {
  const boxes = topics.map((topic) => topicBox(topic, history))
  const arrows = new Map<string, Arrow>()
  const connect = (arrow: Arrow): void => void arrows.set(`${arrow.from}\n${arrow.to}`, arrow)
  for (const { name, groups = [] } of topics) {
    const late = groups.toSorted(
      (one, other) => Number((other.lagSeconds ?? 0) > LATE_SECONDS) - Number((one.lagSeconds ?? 0) > LATE_SECONDS),
    )
    for (const group of late.slice(0, GROUPS_MAX)) {
      const box = groupBox(name, group, history)
      boxes.push(box)
      connect({ from: name, to: box.id, isFlowing: Boolean(group.rate) })
      for (const to of [group.entities ?? [], group.outputs ?? []].flat())
        connect({ from: box.id, to, isFlowing: Boolean(group.rate) })
    }
  }
  // A stage's outputs include its dead letters, so these arrows come last and replace the plain ones.
  for (const { name, letters, rate } of topics) {
    for (const { topic, group } of letters?.groups ?? [])
      connect({ from: `${topic}/${group}`, to: name, isFlowing: Boolean(rate), isFailure: letters!.pending > 0 })
  }
  const ids = new Set(boxes.map(({ id }) => id))
  return { boxes, arrows: [...arrows.values()].filter(({ from, to }) => ids.has(from) && ids.has(to)) }
}

/** The top left corner of each box. Unconnected boxes fill rows below the others. */
function place(boxes: Box[], arrows: Arrow[]): { at: Map<string, [number, number]>; width: number; height: number } {
  const [gapX, gapY] = [150, 16]
  const graph = new Graph().setGraph({ rankdir: 'LR', nodesep: gapY, ranksep: gapX, edgesep: 4 })
  const numberOf = (id: string): string => `n${boxes.findIndex((box) => box.id === id)}`
  const linked = boxes.filter(({ id }) => arrows.some(({ from, to }) => from === id || to === id))
  for (const { id } of linked) graph.setNode(numberOf(id), { width: WIDTH, height: HEIGHT })
  for (const { from, to } of arrows) graph.setEdge(numberOf(from), numberOf(to), {})
  if (linked.length > 0) layout(graph)
  const at = new Map<string, [number, number]>()
  for (const { id } of linked)
    at.set(id, [graph.node(numberOf(id)).x - WIDTH / 2, graph.node(numberOf(id)).y - HEIGHT / 2])
  const top = largest(Array.from(at.values(), ([, y]) => y + HEIGHT + gapY))
  const columns = Math.max(
    3,
    Math.round((largest(Array.from(at.values(), ([x]) => x)) + WIDTH + gapX) / (WIDTH + gapX)),
  )
  for (const [index, { id }] of boxes.filter((box) => !at.has(box.id)).entries())
    at.set(id, [(index % columns) * (WIDTH + gapX), top + Math.floor(index / columns) * (HEIGHT + gapY)])
  const corners = [...at.values()]
  return {
    at,
    width: largest(corners.map(([x]) => x)) + WIDTH,
    height: largest(corners.map(([, y]) => y)) + HEIGHT,
  }
}

/** At least 0. The page runs in a browser, and cannot import core's `maxOf`. */
function largest(values: readonly number[]): number {
  return values.reduce((max, value) => Math.max(max, value), 0)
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

export function Diagram({ topics }: { topics: TopicSummary[] }): JSX.Element {
  const { boxes, arrows } = graphOf(topics, useLive().history)
  const shape = JSON.stringify([boxes.map(({ id }) => id), arrows.map(({ from, to }) => [from, to])])
  const { at, width, height } = useMemo(() => place(boxes, arrows), [shape])
  const curve = ({ from, to }: Arrow): string => {
    const [[left, top], [x, y]] = [at.get(from)!, at.get(to)!]
    const [x1, y1, y2] = [left + WIDTH, top + HEIGHT / 2, y + HEIGHT / 2]
    return `M${x1},${y1} C${x1 + 80},${y1} ${x - 80},${y2} ${x},${y2}`
  }
  // The tab order, and the list order on a phone: each box is followed by its successors.
  const inOrder = new Set<Box>()
  const visit = (box: Box): void => {
    if (inOrder.has(box)) return
    inOrder.add(box)
    for (const { from, to } of arrows) if (from === box.id) visit(boxes.find(({ id }) => id === to)!)
  }
  for (const box of boxes.toSorted(
    (one, other) => at.get(one.id)![0] - at.get(other.id)![0] || at.get(one.id)![1] - at.get(other.id)![1],
  ))
    visit(box)
  return (
    <div class="diagram">
      <div class="canvas" style={{ '--width': `${width}px`, '--height': `${height}px` }}>
        <svg class="arrows" width={width} height={height} aria-hidden="true">
          {arrows.map((arrow) => (
            <g
              key={`${arrow.from} ${arrow.to}`}
              class={`${arrow.isFailure ? 'bad' : ''} ${arrow.isFlowing ? 'flowing' : ''}`}
            >
              <path d={curve(arrow)} />
              <path class="dots" d={curve(arrow)} />
              <path
                class="head"
                d={`M${at.get(arrow.to)![0] - 7},${at.get(arrow.to)![1] + HEIGHT / 2 - 4} l7,4 l-7,4z`}
              />
            </g>
          ))}
        </svg>
        {[...inOrder].map(({ id, icon, name, figure, detail, tone, link, trend }) => (
          <a
            key={id}
            class={`box ${icon} ${tone}`}
            href={link}
            style={{ '--left': `${at.get(id)![0]}px`, '--top': `${at.get(id)![1]}px` }}
          >
            <span class="title">
              <Icon name={icon} />
              <Text text={name} />
            </span>
            <strong>{figure}</strong>
            <span class="detail">{detail}</span>
            <Trend values={trend} />
          </a>
        ))}
      </div>
    </div>
  )
}
