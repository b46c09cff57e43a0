import { fileURLToPath } from 'node:url'
import ts from 'typescript-5.4'

/** What a program sees of the package `walrus-log`, as its editor and TypeScript find it in the published declarations. */
export interface Member {
  /** File and path, such as `actors/log/shared/options.d.ts: ReadOptions.from`. */
  place: string
  /** What an editor shows beside its type. */
  sentence: string
  /** The type that it is a member of. */
  owner: string
  name: string
  /** The program gives it, or leaves it out. */
  isOption: boolean
  /** An option that may be left out, but not be `undefined`, in a program that has `exactOptionalPropertyTypes`. */
  refusesUndefined: boolean
}

export const entry = fileURLToPath(new URL('../../../../dist/index.d.ts', import.meta.url))
export const declarations = fileURLToPath(new URL('../../../../dist/types/', import.meta.url))

export const options: ts.CompilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  skipLibCheck: true,
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ES2022,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  types: ['node'],
}

const fileOf = (declaration: ts.Declaration): string => declaration.getSourceFile().fileName

const isOurs = ({ declarations: [first] = [] }: ts.Symbol): boolean =>
  first !== undefined && fileOf(first).startsWith(declarations)

const isForCompiler = (symbol: ts.Symbol): boolean => symbol.getJsDocTags().some(({ name }) => name === 'ignore')

/** Who makes values of a type: the program, which hands them in, or the package. Of exports that are types alone, nobody knows. */
type Maker = 'program' | 'package' | 'unknown'

const OTHER: Record<Maker, Maker> = { program: 'package', package: 'program', unknown: 'unknown' }

/** The exports, and each member of each type that a program can get to from there. */
export function publishedMembers(): Member[] {
  const program = ts.createProgram([entry], options)
  const checker = program.getTypeChecker()
  // By declaration: a generic type has its members again for each use.
  const members = new Map<ts.Declaration, Member>()
  const seen = { program: new Set<ts.Type>(), package: new Set<ts.Type>(), unknown: new Set<ts.Type>() }

  /** Undefined where it is not ours, or not for programs. */
  function add(symbol: ts.Symbol, owner: string): Member | undefined {
    if (!isOurs(symbol) || /^(#|__@)/.test(symbol.name) || isForCompiler(symbol)) return undefined
    const [declaration] = symbol.declarations!
    if (ts.getCombinedModifierFlags(declaration) & (ts.ModifierFlags.Private | ts.ModifierFlags.Protected))
      return undefined
    const known = members.get(declaration)
    if (known !== undefined) return known
    const member = {
      place: `${fileOf(declaration).slice(declarations.length)}: ${owner}${owner && '.'}${symbol.name}`,
      owner,
      name: symbol.name,
      sentence: ts.displayPartsToString(symbol.getDocumentationComment(checker)),
      isOption: false,
      refusesUndefined: false,
    }
    members.set(declaration, member)
    return member
  }

  function walk(type: ts.Type, owner: string, whose: Maker): void {
    const maker = type.isClass() || type.symbol?.flags & ts.SymbolFlags.Class ? 'package' : whose
    if (seen[maker].has(type)) return
    seen[maker].add(type)
    const { aliasSymbol: alias, symbol } = type
    const holder =
      alias && isOurs(alias) ? alias.name : symbol === undefined || symbol.name.startsWith('__') ? owner : symbol.name
    if (type.isUnionOrIntersection()) for (const part of type.types) walk(part, holder, maker)
    if (type.flags & ts.TypeFlags.Conditional) {
      // A type parameter decides between its branches.
      const { trueType, falseType } = (type as ts.ConditionalType).root.node
      for (const branch of [trueType, falseType]) walk(checker.getTypeFromTypeNode(branch), owner, maker)
    }
    if (!(type.flags & ts.TypeFlags.Object)) return
    for (const argument of checker.getTypeArguments(type as ts.TypeReference)) walk(argument, owner, maker)
    for (const signature of type.getCallSignatures()) walkCall(signature, owner, maker)
    for (const property of type.getProperties()) {
      const member = add(property, holder)
      if (member === undefined) continue
      const its = checker.getTypeOfSymbol(property)
      if (maker === 'program' && property.flags & ts.SymbolFlags.Optional) {
        member.isOption = true
        member.refusesUndefined ||= !takesUndefined(its)
      }
      walk(its, `${holder}.${property.name}`, maker)
    }
  }

  function walkCall(signature: ts.Signature, owner: string, maker: Maker): void {
    for (const parameter of signature.parameters) {
      walk(checker.getTypeOfSymbol(parameter), `${owner}(${parameter.name})`, OTHER[maker])
    }
    walk(signature.getReturnType(), `${owner}()`, maker)
  }

  function takesUndefined(type: ts.Type): boolean {
    if (type.isUnion()) return type.types.includes(checker.getUndefinedType())
    return (type.flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown)) !== 0
  }

  const module = checker.getSymbolAtLocation(program.getSourceFile(entry)!)!
  for (const exported of checker.getExportsOfModule(module)) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
    add(symbol, '')
    const maker = /(Options|Args)$/.test(symbol.name) ? 'program' : 'unknown'
    if (symbol.flags & ts.SymbolFlags.Type) walk(checker.getDeclaredTypeOfSymbol(symbol), symbol.name, maker)
    if (!(symbol.flags & ts.SymbolFlags.Value) || exported.declarations?.some(ts.isTypeOnlyExportDeclaration)) continue
    const type = checker.getTypeOfSymbol(symbol)
    walk(type, symbol.name, 'package')
    for (const signature of type.getConstructSignatures()) walkCall(signature, symbol.name, 'package')
  }
  return [...members.values()]
}
