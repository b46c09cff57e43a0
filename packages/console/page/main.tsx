// The page's frame: navigation, the key search, and the view that the URL selects.

import { type JSX, render } from 'preact'
import { useEffect, useErrorBoundary, useRef, useState } from 'preact/hooks'
import { Confirmation } from './actions.js'
import { concernsOf } from './attention.js'
import { LOGGED_OUT, settings } from './calls.js'
import { zone } from './format.js'
import { type Live, LiveContext, useLiveSource } from './live.js'
import { Badge, Failure, Heading, Icon, type IconName, Note, Text } from './parts.js'
import { href, type Params, submitTo, trimField, useRoute } from './route.js'
import { EntitiesView, EntityView } from './views/entities.js'
import { GroupView } from './views/group.js'
import { JobView } from './views/job.js'
import { LettersView } from './views/letters.js'
import { GroupsView, OverviewView, QueuesView, TopicsView } from './views/overview.js'
import { QueueView } from './views/queue.js'
import { RecordView } from './views/records.js'
import { RecurringView, ScheduledView } from './views/scheduled.js'
import { ClusterView, ProcessView } from './views/system.js'
import { TimelineView } from './views/timeline.js'
import { DetailsView, TopicView } from './views/topic.js'

/** Each view, and the section of the navigation that it belongs to. */
const VIEWS = new Map<string, [view: (params: Params) => JSX.Element, section?: string]>([
  ['', [OverviewView, '']],
  ['topics', [TopicsView, 'topics']],
  ['topic', [TopicView, 'topics']],
  ['record', [RecordView, 'topics']],
  ['scheduled', [ScheduledView, 'topics']],
  ['recurring', [RecurringView, 'topics']],
  ['details', [DetailsView, 'topics']],
  ['letters', [LettersView, 'topics']],
  ['entities', [EntitiesView, 'topics']],
  ['entity', [EntityView, 'topics']],
  ['queues', [QueuesView, 'queues']],
  ['queue', [QueueView, 'queues']],
  ['job', [JobView, 'queues']],
  ['groups', [GroupsView, 'groups']],
  ['group', [GroupView, 'groups']],
  ['find', [TimelineView]],
  ['process', [ProcessView, 'process']],
  ['cluster', [ClusterView, 'cluster']],
])

const SECTIONS: [view: string, label: string, icon: IconName][] = [
  ['', 'Overview', 'overview'],
  ['topics', 'Topics', 'topic'],
  ['queues', 'Queues', 'queue'],
  ['groups', 'Groups', 'group'],
  ['process', 'Process', 'process'],
  ['cluster', 'Cluster', 'cluster'],
]

/** The view is called, not rendered as an element, because Preact reserves the property `key`. */
function View({ view, params }: { view: string; params: Params }): JSX.Element {
  const [error] = useErrorBoundary()
  if (error) return <Failure error={{ message: `This view failed: ${error}` }} />
  return VIEWS.get(view)?.[0](params) ?? <Heading title="There is no such view" />
}

const THEME = 'walrus-theme'
const ZONE = 'walrus-zone'

function remember(name: string, value: string): void {
  try {
    localStorage.setItem(name, value)
  } catch {
    // The browser may forbid storage. The choice then lasts until the page is reloaded.
  }
}

function setTheme(theme: string | null): void {
  if (theme !== null) document.documentElement.dataset['theme'] = theme
}

function toggleTheme(): void {
  const isDark =
    (document.documentElement.dataset['theme'] ?? (matchMedia('(prefers-color-scheme: dark)').matches && 'dark')) ===
    'dark'
  setTheme(isDark ? 'light' : 'dark')
  remember(THEME, isDark ? 'light' : 'dark')
}

function whyStale({ value, error, silentSeconds }: Live): string {
  if (error === undefined && value?.silentPid !== undefined)
    return `The application runs as process ${value.silentPid}, but does not answer, so only its files are read, and actions fail.`
  if (error === undefined) return `The log has not answered for ${silentSeconds} s.`
  return error.code === LOGGED_OUT ? error.message : 'The log cannot be reached.'
}

function Page(): JSX.Element {
  const { view, params } = useRoute()
  const live = useLiveSource(['', 'topics', 'queues', 'groups'].includes(view))
  const [isUtc, setIsUtc] = useState(zone.isUtc)
  const chooseZone = (isUtc: boolean): void => {
    zone.isUtc = isUtc
    setIsUtc(isUtc)
    remember(ZONE, isUtc ? 'utc' : 'local')
  }
  const [main, search] = [useRef<HTMLElement>(null), useRef<HTMLInputElement>(null)]
  const place = JSON.stringify([
    view,
    params['topic'],
    params['group'],
    params['id'],
    view === 'topic' ? '' : params['key'],
  ])
  const firstPlace = useRef<string | undefined>(place)
  useEffect(() => {
    // Move the focus to the new view, as a page load would, for keyboard and screen reader users.
    if (firstPlace.current !== place) main.current!.focus({ preventScroll: true })
    firstPlace.current = undefined
    scrollTo(0, 0)
  }, [place])
  useEffect(() => {
    addEventListener('keydown', (event) => {
      if (event.key !== '/' || event.target instanceof HTMLInputElement) return
      event.preventDefault()
      search.current!.select()
    })
  }, [])
  const concerns = live.value === undefined ? [] : concernsOf(live.value, live.cluster.value)
  const isStale = live.error !== undefined || live.silentSeconds > 0 || live.value?.silentPid !== undefined
  const isCluster = Boolean(live.cluster.value) || live.cluster.error?.code === 'FORBIDDEN'
  const isHidden: Record<string, boolean> = {
    cluster: !isCluster,
    queues: !live.value?.topics.some(({ kind }) => kind === 'queue'),
  }
  return (
    <LiveContext.Provider value={live}>
      <button type="button" class="skip" onClick={() => main.current!.focus()}>
        Skip to the content
      </button>
      <header class="top">
        <a class="brand" href={href('')}>
          <svg viewBox="0 0 32 32" aria-hidden="true">
            <rect width="32" height="32" rx="9" />
            <path d="M7.5 14.500a4.25 3.5 0 0 0 8.5 0 4.25 3.5 0 0 0 8.5 0M12 18v7M20 18v7M11.5 9h.01M20.5 9h.01" />
          </svg>
          Walrus
        </a>
        <nav aria-label="Sections">
          {SECTIONS.filter(([name]) => !isHidden[name]).map(([name, label, icon]) => (
            <a key={name} href={href(name)} aria-current={VIEWS.get(view)?.[1] === name ? 'page' : undefined}>
              <Icon name={icon} />
              {label}
              {name === '' && concerns.length > 0 && <Badge tone={concerns[0].tone}>{concerns.length}</Badge>}
            </a>
          ))}
        </nav>
        <form class="find" onSubmit={submitTo('find')}>
          <Icon name="search" />
          <input
            ref={search}
            name="key"
            required
            aria-label="Find a key"
            placeholder="Find a key or a job"
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            onChange={trimField}
          />
          <kbd>/</kbd>
        </form>
        <span class="place" title={settings.title}>
          <span
            class={`dot ${isStale ? 'bad' : 'good'}`}
            role="img"
            aria-label={isStale ? 'Not connected' : 'Connected'}
          />
          <Text text={settings.title.length > 30 ? `…${settings.title.slice(-28)}` : settings.title} />
          {live.value?.knowsMembers === false && (
            <span title="No application with listenConsole answers, so members, threads and actors are not known.">
              <Badge>files only</Badge>
            </span>
          )}
          {settings.isReadOnly && <Badge>read-only</Badge>}
        </span>
        <fieldset class="zones" aria-label="Time zone">
          <button
            type="button"
            aria-pressed={!isUtc}
            title={`Show times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`}
            onClick={() => chooseZone(false)}
          >
            Local
          </button>
          <button type="button" aria-pressed={isUtc} title="Show times in UTC" onClick={() => chooseZone(true)}>
            UTC
          </button>
        </fieldset>
        <button type="button" class="bare" aria-label="Switch between light and dark" onClick={toggleTheme}>
          <Icon name="theme" />
        </button>
      </header>
      <main ref={main} tabIndex={-1} class={isStale ? 'stale' : ''}>
        {!isStale && live.value?.writerPid !== undefined && (
          <Note>
            The application runs as process {live.value.writerPid}, but has no console that answers, so only its files
            are read, and actions fail. Call <code>listenConsole</code> in it.
          </Note>
        )}
        {isStale && <Failure error={{ message: `${whyStale(live)} What you see may be out of date.` }} />}
        <View key={place} view={view} params={params} />
      </main>
      <Confirmation />
    </LiveContext.Provider>
  )
}

try {
  setTheme(localStorage.getItem(THEME))
  zone.isUtc = localStorage.getItem(ZONE) === 'utc'
} catch {
  // The browser may forbid storage. The system's theme and zone apply then.
}
render(<Page />, document.body.appendChild(document.createElement('div')))
