package kit

import (
	"encoding/json"
	"testing"
)

func TestScannerAcceptsTheSameDocumentsAsTheStandardLibrary(t *testing.T) {
	const sample = ` {"a":[10,-2.5e3,0,true,false,null,{},[]], "b\n":{"c":"d\"\\\u00e9","":"x"}} `
	check := func(document string) {
		s := NewScanner([]byte(document))
		s.Skip()
		if isValid := json.Valid([]byte(document)); isValid != (s.Finish() == nil) {
			t.Errorf("%q: expected valid=%v", document, isValid)
		}
	}
	for i := range sample {
		check(sample[:i])
		check(sample[:i] + sample[i+1:])
		for _, c := range "{}[]\",:\\ \n\x000-.en" {
			check(sample[:i] + string(c) + sample[i:])
			check(sample[:i] + string(c) + sample[i+1:])
		}
	}
}
