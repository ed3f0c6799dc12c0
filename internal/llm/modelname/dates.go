package modelname

// dateForms are the forms of dates at the end of models, with 0 for a digit.
var dateForms = []string{"-0000-00-00", "-00000000", "@00000000", "-latest"}

// Undated returns a name without the date at its end, such as gpt-4o for gpt-4o-2024-08-06.
func Undated(model string) (name string, dated bool) {
	for _, form := range dateForms {
		if len(model) > len(form) && sameForm(model[len(model)-len(form):], form) {
			return model[:len(model)-len(form)], true
		}
	}
	return model, false
}

func sameForm(s, form string) bool {
	for i := range len(form) {
		digit := s[i] >= '0' && s[i] <= '9'
		if form[i] == '0' && !digit || form[i] != '0' && s[i] != form[i] {
			return false
		}
	}
	return true
}
