package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Exports lists what the Go packages in the directories below root export: each identifier with its
// type. Comments, names of parameters and values of variables are left out.
func Exports(root string, folders ...string) ([]string, error) {
	var lines []string
	for _, folder := range folders {
		files, err := filepath.Glob(filepath.Join(root, folder, "*.go"))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			src, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			f, err := parser.ParseFile(token.NewFileSet(), file, src, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			e := exporter{pkg: folder}
			for _, decl := range f.Decls {
				e.declaration(decl)
			}
			lines = append(lines, e.lines...)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines), nil
}

type exporter struct {
	pkg   string
	lines []string
}

func (e *exporter) add(format string, args ...any) {
	e.lines = append(e.lines, e.pkg+" "+fmt.Sprintf(format, args...))
}

func (e *exporter) declaration(decl ast.Decl) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		name := decl.Name.Name
		if decl.Recv != nil {
			receiver := strings.TrimPrefix(text(decl.Recv.List[0].Type), "*")
			if !ast.IsExported(receiver) {
				return
			}
			name = receiver + "." + name
		}
		if ast.IsExported(decl.Name.Name) {
			e.add("func %s%s", name, signature(decl.Type))
		}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				e.values(decl.Tok, spec)
			case *ast.TypeSpec:
				if spec.Name.IsExported() {
					e.typeSpec(spec)
				}
			}
		}
	}
}

// values lists constants and variables. The text of a constant counts, because it appears in files and messages.
func (e *exporter) values(tok token.Token, spec *ast.ValueSpec) {
	for i, name := range spec.Names {
		if !name.IsExported() {
			continue
		}
		line := tok.String() + " " + name.Name
		if spec.Type != nil {
			line += " " + text(spec.Type)
		}
		if tok == token.CONST && i < len(spec.Values) {
			if lit, ok := spec.Values[i].(*ast.BasicLit); ok && lit.Kind == token.STRING {
				line += " = " + lit.Value
			}
		}
		e.add("%s", line)
	}
}

func (e *exporter) typeSpec(spec *ast.TypeSpec) {
	name := spec.Name.Name
	if spec.Assign.IsValid() {
		e.add("type %s = %s", name, text(spec.Type))
		return
	}
	switch typ := spec.Type.(type) {
	case *ast.StructType:
		e.add("type %s struct", name)
		for _, f := range typ.Fields.List {
			tag := ""
			if f.Tag != nil {
				tag = " " + f.Tag.Value
			}
			if len(f.Names) == 0 {
				e.add("field %s.(%s)%s", name, text(f.Type), tag)
			}
			for _, n := range f.Names {
				if n.IsExported() {
					e.add("field %s.%s %s%s", name, n.Name, typeText(f.Type), tag)
				}
			}
		}
	case *ast.InterfaceType:
		e.add("type %s interface", name)
		for _, m := range typ.Methods.List {
			for _, n := range m.Names {
				e.add("method %s.%s %s", name, n.Name, typeText(m.Type))
			}
		}
	default:
		e.add("type %s %s", name, typeText(typ))
	}
}

func text(n ast.Node) string {
	var b strings.Builder
	if err := (&printer.Config{Mode: printer.RawFormat}).Fprint(&b, token.NewFileSet(), n); err != nil {
		panic(err) // cannot happen: the parser made the node
	}
	return strings.Join(strings.Fields(b.String()), " ")
}

func typeText(e ast.Expr) string {
	if f, ok := e.(*ast.FuncType); ok {
		return "func" + signature(f)
	}
	return text(e)
}

func signature(f *ast.FuncType) string {
	types := func(l *ast.FieldList) string {
		var out []string
		if l != nil {
			for _, f := range l.List {
				for range max(1, len(f.Names)) {
					out = append(out, text(f.Type))
				}
			}
		}
		return "(" + strings.Join(out, ", ") + ")"
	}
	return types(f.Params) + " " + types(f.Results)
}
