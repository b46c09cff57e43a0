// Generates the API reference from the published types, as Markdown pages. They are committed in api/, and ship with the package.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import Slugger from 'github-slugger'
import { Application, Comment, Context, Converter, ReflectionKind, TypeScript as ts } from 'typedoc'
import { MarkdownTheme, MarkdownThemeContext } from 'typedoc-plugin-markdown'
import { MODULE_TYPES, modulePaths } from '../scripts/build/declarations.mjs'
import { cache, root } from './files.mjs'

/**
 * The areas, in the order shown. A declaration belongs to the first that matches `FILE#NAME`, with its file as `PACKAGE/PATH`, or else to the log.
 *
 * @type {{ title: string, pattern?: RegExp }[]}
 */
const AREAS = [
  { title: 'The log' },
  { title: 'Job queues', pattern: /^actors\/log\/queue\// },
  { title: 'Consumers', pattern: /^actors\/log\/groups\/(?!admin)|#Consume|#DeliveryOrder/ },
  { title: 'Group administration', pattern: /^actors\/log\/groups\/|#InFlight/ },
  { title: 'Scheduling', pattern: /^actors\/log\/schedule\// },
  { title: 'Transactions', pattern: /^actors\/log\/transaction\// },
  { title: 'Actors', pattern: /^actors\/(system|runtime|subscription)\/(?!tracing|.*#Shard)/ },
  { title: 'Journaled actors', pattern: /^actors\/journal\// },
  { title: 'Entities', pattern: /^actors\/entities\/|#Shard/ },
  { title: 'Cluster', pattern: /^cluster\/(?!.*#ingest)|#(Cluster|Tls)/ },
  { title: 'Object stores', pattern: /#Store/ },
  { title: 'Kafka listener', pattern: /^kafka\// },
  { title: 'Ingesting files', pattern: /ingest/ },
  { title: 'Web console', pattern: /^console\// },
  { title: 'Monitoring', pattern: /^actors\/(views|runtime\/tracing)\/|(stats|events)\.d\.ts|Stats$/ },
  { title: 'Testing', pattern: /^actors\/testkit\// },
]

/** The declarations before they are rolled up, whose files tell their areas. */
const ENTRY = join(root, MODULE_TYPES, 'entry/src/index.d.ts').replaceAll('\\', '/')
const generated = join(cache, 'typedoc')

/** Whether the symbol is an alias for an object with known properties, such as `A & B` or `Omit<A, 'b'>`. */
function isObjectAlias(/** @type {ts.TypeChecker} */ checker, /** @type {ts.Symbol} */ symbol) {
  if (!(symbol.flags & ts.SymbolFlags.TypeAlias)) return false
  const type = checker.getDeclaredTypeOfSymbol(symbol)
  const parts = type.isIntersection() ? type.types : [type]
  const hasProperties = (/** @type {ts.Type} */ part) =>
    part.flags & ts.TypeFlags.Object && !checker.isArrayLikeType(part) && part.getProperties().length > 0
  return parts.every(hasProperties)
}

// TypeDoc lists the properties of an alias only if its comment has `@interface`. The tag is added here, so that it stays out of the source.
const { getComment } = Context.prototype
Context.prototype.getComment = function (symbol, kind) {
  const comment = getComment.call(this, symbol, kind)
  if (kind !== ReflectionKind.TypeAlias || !isObjectAlias(this.checker, symbol)) return comment
  const tagged = comment ?? new Comment()
  tagged.modifierTags.add('@interface')
  return tagged
}

/** Leaves out the sections that only repeat a signature. */
class PlainTheme extends MarkdownTheme {
  getRenderContext(page) {
    const context = new MarkdownThemeContext(this, page, this.application.options)
    const { referenceType, typeDeclarationUnionContainer, typeDeclaration } = context.partials
    Object.assign(context.partials, {
      signatureReturns: () => '',
      inheritance: () => '',
      hierarchy: () => '',
      referenceType: (type) => (type.refersToTypeParameter ? `\`${type.name}\`` : referenceType(type)),
      typeDeclarationUnionContainer(model, options) {
        if (!model.kindOf(ReflectionKind.Property) || model.type.elementSummaries)
          return typeDeclarationUnionContainer(model, options)
        const objects = model.type.types.filter((type) => type.declaration?.children)
        return objects.map((type) => typeDeclaration(type.declaration, options)).join('\n\n')
      },
    })
    return context
  }
}

async function startTypeDoc() {
  const compilerOptions = {
    module: 'nodenext',
    target: 'esnext',
    types: ['node'],
    strict: true,
    skipLibCheck: true,
    paths: modulePaths(root),
  }
  const app = await Application.bootstrapWithPlugins(
    {
      entryPoints: [ENTRY],
      compilerOptions,
      plugin: ['typedoc-plugin-markdown', 'typedoc-plugin-missing-exports'],
      theme: 'plain',
      out: generated,
      readme: 'none',
      logLevel: 'Warn',
      // `npm run types` checks the declarations.
      skipErrorChecking: true,
      disableSources: true,
      excludeExternals: true,
      excludeProtected: true,
      placeInternalsInOwningModule: true,
      sort: ['static-first', 'source-order'],
      hidePageHeader: true,
      hideBreadcrumbs: true,
      expandObjects: true,
      expandParameters: true,
      parametersFormat: 'none',
      pageTitleTemplates: { member: '{name}' },
    },
    [],
  )
  app.renderer.defineTheme('plain', PlainTheme)
  return app
}

/** The links that PlainTheme does not show. */
const INHERITANCE = /^(extendedTypes|extendedBy|inheritedFrom|overwrites)$/

/** The declarations that the exports refer to, directly or not. Hidden members lead nowhere, so the types that only they use are left out. */
function reachableFrom(exports, serializer) {
  const reached = new Set(exports)
  const visit = (value) => {
    if (typeof value !== 'object' || value === null) return
    const target = value.type === 'reference' && exports[0].project.getReflectionById(value.target)
    if (target?.parent?.isProject()) reached.add(target)
    for (const [key, part] of Object.entries(value)) if (!INHERITANCE.test(key)) visit(part)
  }
  for (const declaration of reached) visit(declaration.toObject(serializer))
  return reached
}

/** The page's headings as member names, each with its anchor. @param {string} page */
function* membersOf(page) {
  const slugger = new Slugger()
  let parent = ''
  for (const [, level, heading] of page.replace(/^```.*?^```/gms, '').matchAll(/^(#+) (.+)$/gm)) {
    const name = heading.replace(/~~|\\|\?|\(\)|`/g, '')
    const anchor = slugger.slug(name)
    if (level.length === 3) parent = name
    if (level.length >= 3) yield [name.split('.')[0] === parent ? name : `${parent}.${name}`, anchor]
  }
}

/** A missing page keeps its path, and is reported as a broken link. @param {string} link */
function titleOf(link) {
  const file = join(root, link.split('#')[0])
  return existsSync(file) ? /^# (.+)/.exec(readFileSync(file, 'utf8'))[1] : link
}

/** @param {string} page TypeDoc's Markdown @param {boolean} isExported */
function tidied(page, isExported) {
  const note = isExported ? '' : '\n\n*This type is part of other types, and cannot be imported by name.*'
  return page
    .replace(/^# .+/, (title) => title.replace(/\\<.*\\>/, '') + note)
    .replace(/^\*\*\*\n\n/gm, '')
    .replaceAll('> `optional` ', '> ')
    .replace(/^#+ (Call Signature|Type Literal|Union Members|(Get|Set) Signature)\n\n/gm, '')
    .replace(/^#{3,} (Examples?|Default|Default Value|Throws|See|Remarks|Type Declaration)$/gm, '**$1**')
    .replace(/(?<![\w/[`])`?(docs\/[\w/-]+\.md(?:#[\w-]+)?)`?/g, (_, link) => `[${titleOf(link)}](../../${link})`)
}

/** The first sentence of the declaration's comment. */
function summaryOf(declaration) {
  const comment = declaration.comment ?? declaration.signatures?.[0].comment
  const text = (comment?.summary ?? []).map((part) => part.text).join('')
  const [sentence] = text.replace(/\s+/g, ' ').split(/(?<=\.) /)
  return sentence
}

/** Whether a program calls it, as opposed to passing or receiving it. */
const isCallable = (declaration) =>
  !declaration.kindOf([ReflectionKind.Interface, ReflectionKind.TypeAlias]) ||
  (!declaration.name.endsWith('Options') && declaration.children?.some((child) => child.kindOf(ReflectionKind.Method)))

const INTRODUCTION = `# API reference

Everything that \`walrus-log\` exports, by area. Your editor shows the same comments.

This folder is generated by \`npm run api\`. To change a page, edit the doc comment in the source.
`

/** What a newcomer needs first. */
const FIRST = ['Walrus', 'Topic', 'Producer', 'JobQueue', 'Consumer', 'defineActor', 'ActorRef', 'Entities', 'Cluster']

/** Sorts the entry points first, then what is called, then options, and other types. */
function rankOf(declaration) {
  if (FIRST.includes(declaration.name)) return FIRST.indexOf(declaration.name) - FIRST.length
  if (isCallable(declaration)) return 0
  return declaration.name.endsWith('Options') ? 1 : 2
}

/**
 * @param {string[]} problems receives what is wrong
 * @returns {Promise<{ pages: Map<string, string>, names: Map<string, string>, sidebar: object[] }>} `pages`: Markdown by path;
 *   `names`: the path and anchor of each `Type` and `Type.member`
 */
export async function generateApi(problems) {
  const app = await startTypeDoc()
  const exported = new Set()
  const areaOf = new Map()
  app.converter.on(Converter.EVENT_BEGIN, ({ programs: [program] }) => {
    const checker = program.getTypeChecker()
    for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(ENTRY))))
      exported.add(symbol.name)
  })
  app.converter.on(Converter.EVENT_CREATE_DECLARATION, (context, declaration) => {
    const symbol = context.getSymbolFromReflection(declaration)
    const file = symbol?.declarations?.[0]
      .getSourceFile()
      .fileName.split(`${MODULE_TYPES}/`)
      .at(-1)
      .replace('/src/', '/')
    areaOf.set(declaration, AREAS.find(({ pattern }) => pattern?.test(`${file}#${declaration.name}`)) ?? AREAS[0])
  })
  // Note the exports before the plugin adds the unexported types, which may have the same names.
  let exports = []
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => (exports = [...project.children]), 2e9)
  app.converter.on(
    Converter.EVENT_RESOLVE_BEGIN,
    ({ project }) => {
      // A constructor without a comment is not meant to be called.
      const constructors = project.getReflectionsByKind(ReflectionKind.Constructor)
      for (const each of constructors)
        if (!each.comment && !each.signatures?.[0].comment) project.removeReflection(each)
      const reached = reachableFrom(exports, app.serializer)
      for (const declaration of [...project.children])
        if (!reached.has(declaration)) project.removeReflection(declaration)
    },
    -1,
  )
  const project = await app.convert()
  if (!project) throw new Error('TypeDoc could not read the declarations; see its errors above')

  const pathOf = new Map()
  app.renderer.on('endPage', ({ model, url }) => pathOf.set(model, `api/${url}`))
  await app.generateOutputs(project)

  const pages = new Map()
  const names = new Map()
  // An export takes precedence over an unexported type of the same name.
  for (const declaration of new Set([...exports, ...project.children])) {
    const path = pathOf.get(declaration)
    if (!path) continue
    const page = tidied(readFileSync(join(generated, path.slice(4)), 'utf8'), exports.includes(declaration))
    pages.set(path, page)
    if (names.has(declaration.name)) continue
    for (const [member, anchor] of [...membersOf(page)].reverse())
      names.set(`${declaration.name}.${member}`, `${path}#${anchor}`)
    names.set(declaration.name, path)
  }
  for (const name of exported) if (!names.has(name)) problems.push(`The export ${name} is not in the API reference`)

  let index = INTRODUCTION
  const sidebar = [{ text: 'Overview', link: '/api/' }]
  for (const area of AREAS) {
    const members = exports.filter((declaration) => areaOf.get(declaration) === area && pathOf.has(declaration))
    members.sort((a, b) => rankOf(a) - rankOf(b) || a.name.localeCompare(b.name, 'en'))
    index += `\n## ${area.title}\n\n`
    for (const member of members) {
      const about = summaryOf(member)
      index += `- [${member.name}](${pathOf.get(member).slice(4)})${about && `: ${about}`}\n`
    }
    const items = members
      .filter((member) => rankOf(member) < 2)
      .map((member) => ({ text: member.name, link: `/${pathOf.get(member)}` }))
    items.push({ text: 'All types', link: `/api/#${new Slugger().slug(area.title)}` })
    sidebar.push({ text: area.title, collapsed: area !== AREAS[0], items })
  }
  pages.set('api/README.md', index)
  return { pages, names, sidebar }
}
