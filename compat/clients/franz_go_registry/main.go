// The schema registry with franz-go's sr, step by step: scenario WRITING_URL READING_URL
//
// Changes go to the first broker, and are read at the second.
// One line for each step: "ok NAME", or "not ok NAME: why".
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

var (
	writer, reader *sr.Client
	prefix         = fmt.Sprintf("sr%d", time.Now().UnixNano())
	failed         bool
)

func main() {
	writer, reader = must(sr.NewClient(sr.URLs(os.Args[1]))), must(sr.NewClient(sr.URLs(os.Args[2])))
	step("register and look up the three formats", formats)
	step("compatibility levels", compatibility)
	step("references", references)
	step("soft and permanent deletion", deletion)
	step("import with ids and versions", importing)
	if failed {
		os.Exit(1)
	}
}

func step(name string, run func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	defer func() {
		if why := recover(); why != nil {
			failed = true
			fmt.Printf("not ok %s: %v\n", name, why)
		}
	}()
	run(ctx)
	fmt.Printf("ok %s\n", name)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func same(found, expected any) {
	if !reflect.DeepEqual(found, expected) {
		panic(fmt.Sprintf("found %v, expected %v", found, expected))
	}
}

func codeOf[T any](_ T, err error) int {
	var rejection *sr.ResponseError
	if !errors.As(err, &rejection) {
		panic(fmt.Sprintf("expected a rejection, found %v", err))
	}
	return rejection.ErrorCode
}

// record returns an Avro record whose integer fields have no defaults.
func record(name string, fields ...string) sr.Schema {
	for i, field := range fields {
		fields[i] = fmt.Sprintf(`{"name":%q,"type":"int"}`, field)
	}
	text := `{"type":"record","name":"%s%s","fields":[%s]}`
	return sr.Schema{Schema: fmt.Sprintf(text, prefix, name, strings.Join(fields, ","))}
}

func formats(ctx context.Context) {
	same(len(must(reader.SupportedTypes(ctx))), 3)
	for _, schema := range []sr.Schema{
		record("Order", "a"),
		{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message ` + prefix + ` { int32 a = 1; }`},
		{Type: sr.TypeJSON, Schema: `{"type":"object","title":"` + prefix + `"}`},
	} {
		subject := prefix + schema.Type.String()
		created := must(writer.CreateSchema(ctx, subject, schema))
		same(must(reader.SchemaByID(ctx, created.ID)), schema)
		same(must(reader.SchemaTextByID(ctx, created.ID)), schema.Schema)
		same(must(reader.LookupSchema(ctx, subject, schema)), created)
		same(must(reader.SchemaByVersion(ctx, subject, -1)), created)
		same(must(reader.Schemas(ctx, subject)), []sr.SubjectSchema{created})
		same(must(reader.SchemaUsagesByID(ctx, created.ID)), []sr.SubjectSchema{created})
	}
	same(len(must(reader.AllSchemas(sr.WithParams(ctx, sr.SubjectPrefix(prefix))))), 3)
}

func compatibility(ctx context.Context) {
	subject, changed := prefix+"levels", record("Levels", "a", "b")
	must(writer.CreateSchema(ctx, subject, record("Levels", "a")))
	verdict := must(reader.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, changed))
	same([]bool{verdict.Is, len(verdict.Messages) > 0}, []bool{false, true})
	same(codeOf(writer.CreateSchema(ctx, subject, changed)), 409)
	same(writer.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatForward}, subject)[0].Err, nil)
	same(reader.Compatibility(ctx, subject)[0].Level, sr.CompatForward)
	same(must(writer.CreateSchema(ctx, subject, changed)).Version, 2)
	same(writer.ResetCompatibility(ctx, subject)[0].Err, nil)
	same(reader.Compatibility(sr.WithParams(ctx, sr.DefaultToGlobal), subject)[0].Level, sr.CompatBackward)
}

func references(ctx context.Context) {
	base := must(writer.CreateSchema(ctx, prefix+"/base", record("Base", "a")))
	user := must(writer.CreateSchema(ctx, prefix+"user", sr.Schema{
		Schema:     `["null","` + prefix + `Base"]`,
		References: []sr.SchemaReference{{Name: prefix + "Base", Subject: base.Subject, Version: 1}},
	}))
	same(must(reader.SchemaReferences(ctx, base.Subject, 1)), []sr.SubjectSchema{user})
	same(codeOf(writer.DeleteSubject(ctx, base.Subject, sr.SoftDelete)), 42206)
}

func deletion(ctx context.Context) {
	subject := prefix + "deleted"
	created := must(writer.CreateSchema(ctx, subject, record("Deleted")))
	same(codeOf(writer.DeleteSubject(ctx, subject, sr.HardDelete)), 40405)
	same(writer.DeleteSchema(ctx, subject, 1, sr.SoftDelete), nil)
	same(codeOf(reader.SubjectVersions(ctx, subject)), 40401)
	same(must(reader.SubjectVersions(sr.WithParams(ctx, sr.ShowDeleted), subject)), []int{1})
	same(must(writer.DeleteSubject(ctx, subject, sr.HardDelete)), []int{1})
	same(must(writer.CreateSchema(ctx, subject, record("Deleted"))).ID > created.ID, true)
}

func importing(ctx context.Context) {
	subject := prefix + "imported"
	same(writer.SetMode(ctx, sr.ModeImport, subject)[0].Err, nil)
	same(reader.Mode(ctx, subject)[0].Mode, sr.ModeImport)
	must(writer.CreateSchemaWithIDAndVersion(ctx, subject, record("Imported"), 100_000, 7))
	same(must(reader.SchemaByVersion(ctx, subject, 7)).ID, 100_000)
	same(writer.SetMode(ctx, sr.ModeReadOnly, subject)[0].Err, nil)
	same(codeOf(writer.CreateSchema(ctx, subject, record("Other"))), 42205)
	same(writer.ResetMode(ctx, subject)[0].Err, nil)
}
