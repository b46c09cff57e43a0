// The small components that all views use.

import type { ComponentChildren, JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import type { Shown } from '../dist/index.js'
import type { Loaded } from './calls.js'
import { relative, timeText, visible, withZone, zoneName } from './format.js'
import { href } from './route.js'

export { Sorted, Table } from './table.js'

export type Tone = 'good' | 'warning' | 'bad' | 'info' | 'plain'
type Parent = { children?: ComponentChildren }

const ICONS = {
  overview: 'M3 12h4l3-8 4 16 3-8h4',
  topic: 'M4 6h16M4 12h16M4 18h10',
  group:
    'M9 11a3.5 3.5 0 1 0 0-7 3.5 3.5 0 0 0 0 7M2.5 20a6.5 6.5 0 0 1 13 0M16 4.500a3.5 3.5 0 0 1 0 6M18.5 14.500a6.5 6.5 0 0 1 3 5.5',
  entities: 'M12 3l8 4.500v9L12 21l-8-4.500v-9zM4 7.500l8 4.5 8-4.500M12 12v9',
  queue: 'M3 8h4v8H3zM10 8h4v8h-4zM17 12h4M19 10l2 2-2 2',
  letters: 'M3 6h18v12H3zM3 7l9 6.500L21 7',
  process: 'M7 7h10v10H7zM10 3v4M14 3v4M10 17v4M14 17v4M3 10h4M3 14h4M17 10h4M17 14h4',
  cluster: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01',
  search: 'M10.5 17a6.5 6.5 0 1 0 0-13 6.5 6.5 0 0 0 0 13M15.5 15.500L20 20',
  clock: 'M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18M12 7v5l3 2',
  alert: 'M12 4l9 16H3zM12 10v4M12 17h.01',
  check: 'M5 12.500l4.5 4.500L19 7.5',
  pause: 'M9 6v12M15 6v12',
  retry: 'M4 12a8 8 0 1 0 2.5-5.800L4 8.500M4 4v4.500h4.5',
  theme: 'M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18M12 3v18M12 8l6-1M12 13l8.5-1.500M12 18l7.5-1.5',
  next: 'M9 6l6 6-6 6',
}

export type IconName = keyof typeof ICONS

export const Icon = ({ name }: { name: IconName }): JSX.Element => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    <path d={ICONS[name]} />
  </svg>
)

export const Badge = ({ tone = 'plain', children }: Parent & { tone?: Tone }): JSX.Element => (
  <span class={`badge ${tone}`}>{children}</span>
)

export const Text = ({ text }: { text: string }): JSX.Element => <bdi>{visible(text)}</bdi>

export const Time = ({ ms, isRelative = false }: { ms: number; isRelative?: boolean }): JSX.Element => (
  <time class={isRelative ? '' : 'mono'} title={isRelative ? timeText(ms) : relative(ms)}>
    {isRelative ? relative(ms) : timeText(ms)}
  </time>
)

export function Heading({ kind, title, children }: Parent & { kind?: ComponentChildren; title: string }): JSX.Element {
  useEffect(() => {
    document.title = `${title} · Walrus`
  }, [title])
  return (
    <header class="heading">
      <div>
        {kind && <p class="kind">{kind}</p>}
        <h1>
          <Text text={title} />
        </h1>
      </div>
      <div class="actions">{children}</div>
    </header>
  )
}

export const Card = ({
  title,
  aside,
  children,
}: Parent & { title?: string; aside?: ComponentChildren }): JSX.Element => (
  <section class="card" aria-label={title}>
    {title && (
      <header>
        <h2>{title}</h2>
        <div class="aside">{aside}</div>
      </header>
    )}
    {children}
  </section>
)

export const Note = ({ children }: Parent): JSX.Element => <p class="note">{children}</p>

export const Failure = ({ error }: { error?: { message: string } | undefined }): JSX.Element | null =>
  error === undefined ? null : (
    <p class="failure" role="alert">
      <Icon name="alert" />
      <Text text={error.message} />
    </p>
  )

/** Renders a loading note, an error or the value, so that a view is never blank. */
export const Await = <Value,>({
  of,
  children,
}: {
  of: Loaded<Value>
  children: (value: Value) => ComponentChildren
}): JSX.Element => (
  <>
    <Failure error={of.error} />
    {of.value !== undefined ? children(of.value) : of.error === undefined && <p class="note loading">Loading…</p>}
  </>
)

export type Figure = [label: string, value: string, tone?: Tone | false]

export const Figures = ({ figures }: { figures: (Figure | false | undefined)[] }): JSX.Element => (
  <dl class="figures">
    {figures.map(
      (figure) =>
        figure && (
          <div key={figure[0]} class={figure[2] || ''}>
            <dt>{figure[0]}</dt>
            <dd>{figure[1]}</dd>
          </div>
        ),
    )}
  </dl>
)

export const Field = ({ label, ...input }: { label: string } & JSX.IntrinsicElements['input']): JSX.Element => (
  <label class="field">
    <span>{label}</span>
    <input autocomplete="off" spellcheck={false} {...input} />
  </label>
)

/** A field that takes a time, among other text. It adds the chosen zone to a typed time, so that the user sees which time is meant. */
export const TimeField = ({ label, ...input }: Parameters<typeof Field>[0]): JSX.Element => (
  <Field
    {...input}
    label={`${label} (${zoneName()})`}
    onChange={({ currentTarget: field }: { currentTarget: HTMLInputElement }) => {
      field.value = withZone(field.value)
    }}
  />
)

/** Links to the key's timeline, unless the key is binary or truncated. */
export const Key = ({ shown }: { shown: Shown | null }): JSX.Element =>
  shown?.form === 'text' && !shown.isCut ? (
    <a class="key" href={href('find', { key: shown.text })}>
      <Text text={shown.text || '(empty)'} />
    </a>
  ) : (
    <Preview shown={shown} absent="–" />
  )

export function Preview({ shown, absent = 'no value' }: { shown: Shown | null; absent?: string }): JSX.Element {
  if (shown === null) return <span class="faint">{absent}</span>
  return (
    <code class="preview">
      {shown.form === 'hex' && '0x'}
      <Text text={shown.text} />
      {shown.isCut && '…'}
    </code>
  )
}

/** Syntax highlighting stops after this many tokens. */
const TOKENS_MAX = 5000
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{[]\s*[}\]]|[{}[\],:]|[^\s"{}[\],:]+/gs
const DEPTH_MAX = 30

/** JSON is laid out token by token and never parsed, so every digit stays as it is stored. */
function laidOut(text: string): ComponentChildren[] {
  const parts: ComponentChildren[] = []
  let [depth, plain] = [0, '']
  const newLine = (): string => `\n${'  '.repeat(Math.min(Math.max(depth, 0), DEPTH_MAX))}`
  const tokens = text.match(TOKEN) ?? []
  for (const [index, token] of tokens.entries()) {
    if (token === '{' || token === '[') depth++
    if (token === '}' || token === ']') depth--
    if (token === '{' || token === '[' || token === ',') plain += token + newLine()
    else if (token === '}' || token === ']') plain += newLine() + token
    else if (token === ':') plain += ': '
    else if (index > TOKENS_MAX || /^[{[]/.test(token)) plain += visible(token)
    else {
      const kind = tokens[index + 1] === ':' ? 'name' : token[0] === '"' ? 'string' : 'literal'
      parts.push(plain, <span class={kind}>{visible(token)}</span>)
      plain = ''
    }
  }
  return [...parts, plain]
}

export function Value({ shown }: { shown: Shown | null }): JSX.Element {
  if (shown === null) return <Note>No value</Note>
  const { form, text, isCut } = shown
  const hex = (): string => text.replace(/.{1,32}/g, (row) => `${row.replace(/..\B/g, '$& ')}\n`)
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it must be scrollable by keyboard. */}
      <pre class="value" tabIndex={0}>
        {form === 'text' ? visible(text) : form === 'hex' ? hex() : laidOut(text)}
      </pre>
      {isCut && <Note>This is only the beginning of the value.</Note>}
    </>
  )
}
